package scheduler

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/secret"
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
	declared, _ := s.Schedules() // cannot fail without names
	if len(declared) == 0 {
		if hint := controller.OmittedFilesHint(site, "schedule check"); hint != "" {
			return s.checkUnscheduled(ctx), controller.Invalid("%s", hint)
		}
		return s.checkUnscheduled(ctx),
			controller.Invalid("the site has no schedule block.\nSee docs/reference/schedules.md, or create an example in an empty folder: pxrun init --example nightly-upgrade")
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
