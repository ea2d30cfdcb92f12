package scheduler

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// `pxrun schedule check` finds problems before an unattended run does. It logs in to the hosts, uses the board, plans each
// runbook, tries the site's gates and hooks, and reports whether an upgrade could start now.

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
	declared, _ := s.Schedules() // cannot fail without names
	if len(declared) == 0 {
		hint := cmp.Or(controller.OmittedFilesHint(site, "schedule check"),
			"the site has no schedule block.\nSee docs/reference/schedules.md, or create an example in an empty folder: pxrun init --example nightly-upgrade")
		return s.checkUnscheduled(ctx), controller.Invalid("%s", hint)
	}

	all = []Finding{passed("files", strings.Join(site.Paths(), ", ")), s.checkState()}
	enabled := slices.DeleteFunc(declared, func(sch schedule.Schedule) bool { return !sch.Enabled })
	if len(enabled) == 0 {
		all = append(all, s.checkUnscheduled(ctx)...)
		return append(all, Finding{CheckWarning, "schedules", "no schedule is enabled", "enable a schedule, then check again"}), nil
	}

	// The site was loaded without secrets. Loading it again with them tells the two kinds of failure apart.
	withSecrets := site
	for _, sch := range enabled {
		withSecrets.SecretsOf = append(withSecrets.SecretsOf, sch.Runbook)
	}
	if _, err := c.Load(ctx, withSecrets, controller.WithSecrets); err != nil {
		return append(all, Finding{CheckFailed, "secrets", "a scheduled run on this machine cannot read some secrets; the error below has the cause",
			"each controller needs every secret in a file that this user can read. Copy a missing file to this machine, " +
				"or keep it in /etc/pve/priv, which all nodes share. For a secret from a prompt or an environment variable, " +
				"use --credential " + secret.CredentialPrefix + "NAME=FILE or --credential " + secret.CredentialAge + "=FILE"}), err
	}

	// The remaining checks need a scheduler that can connect to hosts.
	if s, err = Open(ctx, c, site); err != nil {
		return all, err
	}
	all = append(all, passed("secrets", "all secrets that the schedules need can be read"))
	all = append(all, s.checkNotifies()...)
	all = s.appendClusterChecks(ctx, all, enabled)
	return all, errors.Join(context.Cause(ctx), s.Close())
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

// checker holds what the checks of all schedules share.
type checker struct {
	*Scheduler
	// logins has a function for each host that logs in on its first call, and then repeats that result. sshd would lock
	// this address out after a few refusals.
	logins map[string]func() Finding
	// explained lists by cluster the problems that already have a readiness finding, and need no second description.
	explained map[string][]string
}

// appendClusterChecks checks each enabled schedule, and whether the clusters are ready for an upgrade. It appends the
// findings, in that order, to the given ones.
func (s *Scheduler) appendClusterChecks(ctx context.Context, all []Finding, enabled []schedule.Schedule) []Finding {
	k := checker{Scheduler: s, logins: map[string]func() Finding{}}
	for _, h := range s.doc.Site.Hosts {
		k.logins[h.Name] = sync.OnceValue(func() Finding { return s.checkLogin(ctx, h) })
	}
	readiness, explained := s.checkReadiness(ctx, lists.Filter(s.doc.Site.Clusters, k.canLogInTo))
	k.explained = explained
	found := wait.All(enabled, checkAtOnce, func(sch schedule.Schedule) []Finding { return k.checkSchedule(ctx, sch) })
	all = lists.AppendNew(all, slices.Concat(found...)...) // schedules share hosts and boards
	return append(all, readiness...)
}

// canLogInTo tries the cluster's nodes until one accepts the login.
func (k checker) canLogInTo(cluster *inventory.Cluster) bool {
	return slices.ContainsFunc(cluster.Nodes, func(node string) bool { return k.logins[node]().Status != CheckFailed })
}

// checkSchedule checks the hosts that a schedule needs, and plans its runbook.
func (k checker) checkSchedule(ctx context.Context, sch schedule.Schedule) []Finding {
	subject := "schedule " + sch.Name
	all := k.checkCluster(ctx, sch.Cluster)
	if sch.After != nil { // the schedule waits for another one, so it must also reach that one's cluster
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
	case blocked != nil && plan.ExitCode(false) == engine.ExitRefused: // only a warning: the safety checks may pass when the run is due
		return append(all, Finding{CheckWarning, subject,
			"a run would be refused now: " + describeRefusals(plan, k.explained[sch.Cluster]), see})
	case blocked != nil:
		return append(all, Finding{CheckFailed, subject, blocked.Error(), see})
	case next.IsZero():
		return append(all, Finding{CheckWarning, subject, "the schedule never runs", "correct the cron expression"})
	}
	return append(all, passed(subject, fmt.Sprintf("%s can be planned; next run %s", sch.Runbook, sch.Stamp(next))))
}

// quietView shows nothing of a plan.
type quietView struct{ controller.View }

func (v quietView) Report(*journal.Run) event.Sink { return v }

func (quietView) Plan(*engine.Plan) error { return nil }

func (quietView) Problems(diag.List) error { return nil }

func (quietView) Handle(context.Context, event.Event) error { return nil }

func (quietView) Close() error { return nil }

const loginWithin = 15 * time.Second

func (s *Scheduler) checkLogin(ctx context.Context, h inventory.Host) Finding {
	subject := "host " + h.Name
	var r transport.Result
	conn, err := s.net.Open(ctx, h)
	if err == nil {
		r, err = conn.Run(ctx, transport.Command{Script: "id -u", Timeout: loginWithin})
		_ = conn.Close() // it has only read
	}
	uid := strings.TrimSpace(string(r.Stdout))
	switch {
	case s.isAcceptedOffline(h, err):
		return passed(subject, "the host is unreachable, and is accepted as offline")
	case err != nil:
		return Finding{CheckFailed, subject, strings.TrimPrefix(err.Error(), h.Name+": "), loginFix(err)}
	case uid != "0" && h.Cluster != "":
		return Finding{CheckFailed, subject, "commands do not run as root", "log in as root, or add a become block to the ssh block"}
	}
	return passed(subject, "host key and login work; commands run with user ID "+uid)
}

func loginFix(err error) string {
	e, ok := errors.AsType[*transport.UnreachableError](err)
	switch {
	case strings.Contains(err.Error(), syscall.EROFS.Error()):
		return "the service cannot accept a new host key: connect to the host once manually as this user, or set host_key"
	case ok && e.Phase == "authenticate":
		return "a timer has no SSH agent and cannot ask for a passphrase. Give this user a key that the host accepts, or use --credential " +
			secret.CredentialSSHKey + "=FILE, or another --user"
	case ok && e.Hint != "":
		return e.Hint
	}
	return "correct the host's ssh block; see docs/guides/ssh.md"
}

func (k checker) checkHosts(names []string) []Finding {
	return wait.All(names, checkAtOnce, func(name string) Finding { return k.logins[name]() })
}

// checkCluster checks the hosts that keep a board, and the board.
func (k checker) checkCluster(ctx context.Context, cluster string) []Finding {
	st := k.openBoard(cluster)
	defer st.Close()
	names := st.Hosts()
	all := k.checkHosts(names)
	if Failed(all) {
		return all
	}
	subject := "state on " + cmp.Or(cluster, strings.Join(names, ", "))
	if err := st.Check(ctx); err != nil {
		return append(all, Finding{CheckFailed, subject, err.Error(),
			"the shared schedule state requires quorum, free space and synchronized clocks; see " + k.command("status")})
	}
	return append(all, passed(subject, "can be read and written; the clocks agree"))
}

// checkGates tries the site's gates and hooks that a run of the schedule would meet.
func (k checker) checkGates(ctx context.Context, c *controller.Controller, sch schedule.Schedule) []Finding {
	results, err := c.TryGates(ctx, k.Request(sch))
	if err != nil {
		return []Finding{{CheckFailed, "gates and hooks of " + sch.Runbook, transport.Explain(err), "see " + k.command("schedule plan", sch.Name)}}
	}
	return gateFindings(results)
}

// gateFindings merges the hosts on which a gate or hook had the same result into one finding. It omits the readings of
// gates that pass.
func gateFindings(results []tryout.Result) []Finding {
	var findings []Finding
	hosts := map[Finding][]string{}
	for _, r := range results {
		f := gateFinding(r)
		findings = lists.AppendNew(findings, f)
		if r.Host != "" {
			hosts[f] = lists.AppendNew(hosts[f], r.Host)
		}
	}
	for i, f := range findings {
		if len(hosts[f]) > 0 {
			findings[i].Subject += " on " + strings.Join(hosts[f], ", ")
		}
	}
	return findings
}

func gateFinding(r tryout.Result) Finding {
	f := Finding{Subject: "hook " + r.Path, Detail: r.Reading}
	if r.Module == "gate" {
		f.Subject = "gate " + r.Path
	}
	switch r.Outcome {
	case tryout.Pass:
		f.Status, f.Detail = CheckOK, "passes"
	case tryout.Retry:
		f.Status, f.Detail = CheckWarning, "the gate is closed (its check fails), so a run would wait: "+r.Reading
	case tryout.Fail:
		f.Status, f.Detail = CheckWarning, "does not pass now: "+r.Reading
	case tryout.Skipped:
		f.Status = CheckSkipped
	default:
		f.Status = CheckFailed
	}
	return f
}

// checkReadiness reports obstacles to an upgrade as warnings, never as failures: updates without a reboot may still
// work, and an obstacle may be gone before the next run. explained lists the reported problems by cluster.
func (s *Scheduler) checkReadiness(ctx context.Context, clusters []*inventory.Cluster) (found []Finding, explained map[string][]string) {
	answers := wait.All(clusters, checkAtOnce, func(cluster *inventory.Cluster) []readiness.Readiness {
		return s.controller.Readiness(ctx, s.net, s.doc, s.requestOn(cluster.Name))
	})
	status := map[string]string{readiness.Ready: CheckOK, readiness.Blocked: CheckWarning, readiness.Unknown: CheckSkipped}
	explained = map[string][]string{}
	for i, cluster := range clusters {
		for _, a := range answers[i] {
			text := suggest.Complete(a.Text(), controller.ClusterFlag(cluster.Name, len(s.doc.Site.Clusters)))
			found = append(found, Finding{Status: status[a.State], Subject: "readiness of " + cluster.Name, Detail: text})
			for _, w := range a.Warnings {
				found = lists.AppendNew(found, Finding{CheckWarning, "readiness of " + cluster.Name, w.Saw, w.Fix})
			}
			explained[cluster.Name] = append(explained[cluster.Name], a.Names()...)
		}
	}
	return found, explained
}

// describeRefusals lists each refusal of a blocked plan once. It only names the problems in explained, because
// checkReadiness has described them.
func describeRefusals(plan *engine.Plan, explained []string) string {
	var lines []string
	add := func(failure string, refused module.Refusals) {
		if failure != "" && len(refused) == 0 {
			lines = lists.AppendNew(lines, failure)
		}
		for _, r := range refused {
			line := r.Error()
			if slices.Contains(explained, r.Problem) {
				line = r.Problem + " (see readiness)"
			}
			lines = lists.AppendNew(lines, line)
		}
	}
	for _, t := range plan.Tasks {
		for _, h := range t.Hosts {
			failureStopsRun := !t.Continue
			repeatsEarlierTask := h.Follows != ""
			if failureStopsRun && !repeatsEarlierTask {
				add(h.Error, h.Refused)
			}
		}
	}
	for _, b := range plan.Blocks {
		add(b.Error, b.Refused)
	}
	return strings.Join(lines, "\n")
}

// checkUnscheduled checks the clusters' readiness for a site that has no enabled schedule.
func (s *Scheduler) checkUnscheduled(ctx context.Context) (found []Finding) {
	if len(s.doc.Site.Clusters) == 0 {
		return nil
	}
	quiet := *s.controller
	quiet.View = quietView{s.controller.View}
	opened, err := Open(ctx, &quiet, s.siteRequest)
	if err == nil {
		found, _ = opened.checkReadiness(ctx, opened.doc.Site.Clusters)
		err = opened.Close()
	}
	if invalid, ok := errors.AsType[*controller.ProblemsError](err); ok {
		err = invalid.List
	}
	if err != nil {
		found = append(found, Finding{Status: CheckSkipped, Subject: "readiness", Detail: err.Error()})
	}
	return found
}
