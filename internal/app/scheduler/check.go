package scheduler

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/iter"
)

// Finding is one result of Check.
type Finding struct {
	Status  string `json:"status"`
	Subject string `json:"subject"`
	Detail  string `json:"detail"`
	Fix     string `json:"fix,omitempty"`
}

// The statuses of a Finding.
const (
	CheckOK      = "ok"
	CheckWarning = "warning"
	CheckFailed  = "failed"
	// CheckSkipped is a gate, a hook or a plan that could not be tried to its end.
	CheckSkipped = "skipped"
)

// checkAtOnce bounds the schedules that are checked at once, and the logins of each.
const checkAtOnce = 8

func passed(subject, detail string) Finding { return Finding{CheckOK, subject, detail, ""} }

// Failed reports whether one of the findings keeps a schedule from running.
func Failed(all []Finding) bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return f.Status == CheckFailed })
}

// Check implements `pxrun schedule check`. It verifies that this process has what the enabled schedules need: files,
// secrets, logins, and runbooks that can be planned. It applies nothing and sends no message. The findings are not
// redacted.
func Check(ctx context.Context, c *controller.Controller, site controller.Request) (all []Finding, err error) {
	s, err := Load(ctx, c, site)
	if err != nil {
		return []Finding{{CheckFailed, "files", "the site does not load",
			"correct the files, or let this user read them. A service has its own /tmp, and does not get your environment variables: use --var-file or --env-file"}}, err
	}
	enabled, _ := s.Schedules() // cannot fail without names
	if len(enabled) == 0 {
		if hint := controller.OmittedFilesHint(site, "schedule check"); hint != "" {
			return s.checkUnscheduled(ctx), controller.Invalid("%s", hint)
		}
		return s.checkUnscheduled(ctx),
			controller.Invalid("the site has no schedule block.\nSee docs/reference/schedules.md, or create an example in an empty folder: pxrun init --example nightly-upgrade")
	}
	all = []Finding{passed("files", strings.Join(site.Paths(), ", ")), s.checkState()}
	if enabled = slices.DeleteFunc(enabled, func(sch schedule.Schedule) bool { return !sch.Enabled }); len(enabled) == 0 {
		all = append(all, s.checkUnscheduled(ctx)...)
		return append(all, Finding{CheckWarning, "schedules", "no schedule is enabled", "enable a schedule, then check again"}), nil
	}
	withSecrets := site
	for _, sch := range enabled {
		withSecrets.SecretsOf = append(withSecrets.SecretsOf, sch.Runbook)
	}
	if _, err := c.Load(ctx, withSecrets, true); err != nil {
		return append(all, Finding{CheckFailed, "secrets", "a scheduled run on this machine cannot read some secrets; the error below has the cause",
			"each controller needs every secret in a file that this user can read. Copy a missing file to this machine, " +
				"or keep it in /etc/pve/priv, which all nodes share. For a secret from a prompt or an environment variable, " +
				"use --credential " + secret.CredentialPrefix + "NAME=FILE or --credential " + secret.CredentialAge + "=FILE"}), err
	}
	if s, err = Open(ctx, c, site); err != nil {
		return all, err
	}
	all = append(append(all, passed("secrets", "all secrets that the schedules need can be read")), s.checkNotifies()...)
	all = s.appendClusterChecks(ctx, all, enabled)
	return all, errors.Join(context.Cause(ctx), s.Close())
}

// appendClusterChecks appends to all the results of the checks that connect to hosts.
func (s *Scheduler) appendClusterChecks(ctx context.Context, all []Finding, enabled []schedule.Schedule) []Finding {
	k := checker{Scheduler: s, logins: map[string]func() Finding{}}
	for _, h := range s.doc.Site.Hosts {
		k.logins[h.Name] = sync.OnceValue(func() Finding { return s.checkLogin(ctx, h) })
	}
	loggedIn := func(cluster *inventory.Cluster) bool { // a refused login is not repeated
		return slices.ContainsFunc(cluster.Nodes, func(node string) bool { return k.logins[node]().Status != CheckFailed })
	}
	ready, explained := s.checkReadiness(ctx, lists.Filter(s.doc.Site.Clusters, loggedIn))
	k.explained = explained
	found := iter.Mapper[schedule.Schedule, []Finding]{MaxGoroutines: checkAtOnce}.Map(enabled, func(sch *schedule.Schedule) []Finding {
		return k.checkSchedule(ctx, *sch)
	})
	for _, f := range slices.Concat(found...) {
		if !slices.Contains(all, f) { // schedules share hosts and boards
			all = append(all, f)
		}
	}
	return append(all, ready...)
}

// checkState verifies that the state folder is writable.
func (s *Scheduler) checkState() Finding {
	state, _ := s.controller.StateDir() // createStateFolder returns the same error
	own, err := s.createStateFolder()
	for _, dir := range []string{state, own} {
		if err == nil {
			probe := dir + "/.check-" + rand.Text()
			err = errors.Join(os.WriteFile(probe, []byte("\n"), 0o600), os.RemoveAll(probe))
		}
	}
	if err != nil {
		return Finding{CheckFailed, "state folder", err.Error(), "make this user the owner of the state folder with chown -R, or choose another folder with --state-dir"}
	}
	return passed("state folder", state)
}

// checkNotifies validates the URLs of the notify blocks and of the schedules' monitoring services.
func (s *Scheduler) checkNotifies() (all []Finding) {
	failuresNotified := false
	for _, n := range s.doc.Notifies {
		f := passed("notify "+n.Name, "the URL is valid; to send a test message, run: pxrun notify test")
		if err := (notify.Target{URL: n.URL, Unreadable: n.Unreadable}).Validate(); err != nil {
			f = Finding{CheckFailed, f.Subject, err.Error(), "docs/guides/notifications.md shows the URL of each service"}
		}
		if n.Unreadable != "" {
			f.Fix = "let this user read the secret, or use --credential " + secret.CredentialPrefix + "NAME=FILE"
		}
		all = append(all, f)
		failuresNotified = failuresNotified || slices.Contains(n.On, string(event.Failed))
	}
	for _, d := range s.doc.Schedules {
		if d.Ping == nil || !d.Enabled {
			continue
		}
		f := passed("ping of "+d.Name, "the URL is valid")
		if err := notify.ValidatePing(*d.Ping); err != nil {
			f = Finding{CheckFailed, f.Subject, err.Error(), "let this user read the secret, and copy the URL from your monitoring service"}
		}
		all = append(all, f)
	}
	if !failuresNotified {
		all = append(all, Finding{CheckWarning, "notify", "nobody is notified if a run fails", `add a notify block, or add "failed" to the "on" list of an existing block`})
	}
	return all
}

// checker logs in to each host once: sshd locks an address out after a few refusals.
type checker struct {
	*Scheduler
	logins map[string]func() Finding
	// explained are the problems that the findings of readiness describe, by cluster.
	explained map[string][]string
}

// checkSchedule checks the hosts that a schedule needs, and plans its runbook.
func (k checker) checkSchedule(ctx context.Context, sch schedule.Schedule) []Finding {
	subject := "schedule " + sch.Name
	all := k.checkCluster(ctx, sch.Cluster)
	if sch.After != nil {
		if other, err := k.findSchedule(sch.After.Schedule); err == nil {
			all = append(all, k.checkCluster(ctx, other.Cluster)...)
		}
	}
	if Failed(all) {
		return append(all, Finding{Status: CheckWarning, Subject: subject, Detail: "not planned, because of the failures above"})
	}
	quiet := *k.controller
	quiet.View = quietView{k.controller.View}
	plan, err := quiet.Plan(ctx, k.Request(sch), "", controller.NewInterrupts())
	see := "see " + k.command("schedule plan", sch.Name)
	if err != nil {
		return append(all, Finding{CheckFailed, subject, transport.Explain(err), see})
	}
	for _, task := range plan.Tasks {
		all = append(all, k.checkHosts(task.On)...)
	}
	all = append(all, k.checkGates(ctx, &quiet, sch)...)
	next := sch.Next(k.controller.Now())
	switch blocked := plan.Blocked(); {
	case blocked != nil && plan.ExitCode(false) == engine.ExitRefused: // gates may be open by then
		return append(all, Finding{CheckWarning, subject, "a run would be refused now: " + describeRefusals(plan, k.explained[sch.Cluster]), see})
	case blocked != nil:
		return append(all, Finding{CheckFailed, subject, blocked.Error(), see})
	case next.IsZero():
		return append(all, Finding{CheckWarning, subject, "the schedule never runs", "correct the cron expression"})
	}
	return append(all, passed(subject, fmt.Sprintf("%s can be planned; next run %s", sch.Runbook, sch.Stamp(next))))
}

// quietView shows nothing of a plan.
type quietView struct{ controller.View }

func (v quietView) Report(*journal.Run) event.Sink          { return v }
func (quietView) Plan(*engine.Plan) error                   { return nil }
func (quietView) Problems(diag.List) error                  { return nil }
func (quietView) Handle(context.Context, event.Event) error { return nil }
func (quietView) Close() error                              { return nil }
