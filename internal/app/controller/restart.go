package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller/records"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/sourcegraph/conc/iter"
)

// pxrun may run on a node that its own run reboots. Something must then resume the run after the boot: the timer or
// server that started it, or else a systemd unit that Boot installs. The engine calls restarter.Check while it plans,
// Prepare before the reboot, and HandOver to stop this process without ending the run.
//
// Without that resume, a drained node would stay out of service. The unit has none of the user's terminal, SSH agent and
// environment, so Check tries the site and the logins with these restrictions (afterBoot). The unit calls ResumeAfterBoot. Nobody
// watches it, so errors are retried for a while and finally sent as a notification.

// Boot arranges for ResumeAfterBoot to be called at the next boot, for a run that reboots its own controller.
type Boot interface {
	// Check says why that would not work for a run. It changes nothing.
	Check(m journal.Meta) error
	Install(m journal.Meta) error
	Remove(run string) error
	// Controller returns a controller as it will be after the boot: without terminal, SSH agent and most environment
	// variables.
	Controller() *Controller
}

// restarter implements engine.Restarter for a session.
type restarter struct {
	s *session

	mu       sync.Mutex
	checked  bool  // whether obstacle holds the result of Check
	obstacle error // why the run could not be resumed after a reboot, or nil
	prepared bool  // whether Prepare has something for finish to revert
}

// supervised reports whether a timer or the server continues the run, so that it needs no unit of its own.
func (k *restarter) supervised() bool {
	s := k.s
	startedBySchedule := s.req.Schedule != ""
	// `pxrun schedule plan` must judge the reboot as the timer would. Arguments come from a file only for schedules and scripts.
	hasScheduleArguments := s.req.ArgumentsInFile && s.req.Script.File == ""
	plansSchedule := s.run == nil && hasScheduleArguments
	return startedBySchedule || plansSchedule || s.c.Supervised
}

// Check implements engine.Restarter. It returns the reason why the run could not be resumed after a reboot, or nil.
func (k *restarter) Check(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.checked {
		k.obstacle = k.checkResumable(ctx)
		k.checked = ctx.Err() == nil // do not cache the result of a cancelled check
	}
	return k.obstacle
}

// Prepare implements engine.Restarter. It marks the run as waiting for a resume (Meta.HandedOver), and installs the unit
// if one is needed. It repeats the check first, since the files may have been edited after the plan.
func (k *restarter) Prepare(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.prepared {
		return nil
	}
	if err := k.checkResumable(ctx); err != nil {
		return err
	}
	s := k.s
	needsUnit := !k.supervised()
	// A rehearsal runs on a simulated cluster, and must not change this machine. LeaveOut then lists the unit in the summary.
	const noHost = ""
	if rehearsal := s.engine.LeaveOut(noHost, "the unit that continues the run after a reboot of this machine"); rehearsal {
		return nil
	}
	k.prepared = true // so that finish removes what a failure leaves
	// Tell the signal handler that the coming SIGTERM is no cancellation. The handler reads s.signals.command, if set.
	cmp.Or(s.signals.command, s.signals).ExpectsRestart.Store(true)
	if s.req.Schedule != "" {
		return nil // the scheduler finds the run through its claim on the board
	}
	err := s.run.Update(func(m *journal.Meta) {
		m.HandedOver = &journal.Handover{At: s.c.Now(), BeginBy: s.req.BeginBy, Unit: needsUnit}
	})
	if err == nil && needsUnit {
		err = s.c.Boot.Install(s.run.Meta())
	}
	return err
}

// HandOver implements engine.Restarter.
func (k *restarter) HandOver() { k.s.signals.HandOver() }

// finish is called when the session closes. It reverts Prepare, unless the run has really stopped for the reboot.
func (k *restarter) finish() (awaitsReboot bool) {
	if k == nil || !k.prepared {
		return false
	}
	s := k.s
	if stoppedForReboot := s.run.History().HandedOver != nil; stoppedForReboot { // Meta.HandedOver only shows the intent
		return true
	}
	err := s.c.removeUnit(s.run.Meta())
	if err = errors.Join(err, s.run.Update(func(m *journal.Meta) { m.HandedOver = nil })); err != nil {
		s.c.View.Warn(err.Error())
	}
	return false
}

// removeUnit keeps the next boot from resuming a run.
func (c *Controller) removeUnit(m journal.Meta) error {
	if m.HandedOver == nil || !m.HandedOver.Unit || c.Boot == nil {
		return nil
	}
	return c.Boot.Remove(m.ID)
}

// checkResumable returns the first reason why the run could not be resumed after a reboot, or nil.
func (k *restarter) checkResumable(ctx context.Context) error {
	s := k.s
	m, err := s.meta("apply") // for a plan: the metadata that its run would have
	if s.run != nil {
		m, err = s.run.Meta(), nil
	}
	if err != nil {
		return err
	}
	if interactive := m.Command == replName; interactive {
		return module.ErrNoRestart
	}
	// If pxrun runs in a container, each node's drain may restart it twice: to move it away and to move it back.
	mostResumes := 2*len(s.doc.Site.Hosts) + 3
	if n := automaticResumes(m); n > mostResumes {
		return fmt.Errorf("the run was already resumed automatically %d times", n)
	}
	if k.supervised() {
		return nil
	}
	return s.checkBootUnit(ctx, m)
}

// checkBootUnit checks that a systemd unit can be installed, and that it could resume the run from its metadata alone.
func (s *session) checkBootUnit(ctx context.Context, m journal.Meta) error {
	withheld := slices.Concat(m.Withheld, s.withheld()) // the sensitive options, which the metadata omits
	switch {
	case s.c.Boot == nil:
		return module.ErrNoRestart
	case len(withheld) > 0:
		return fmt.Errorf("%s is sensitive and not recorded: set it in a --var-file or as a secret", withheld[0])
	case len(s.c.environmentArguments()) > 0:
		name := assignedName(s.c.environmentArguments()[0])
		return fmt.Errorf("%s%s will not be set after the reboot: use --arg", runbooks.ArgumentPrefix, name)
	}
	if err := s.c.Boot.Check(m); err != nil {
		return err
	}
	if s.req.Script.File != "" { // a script file is no runbook of the site, so check the site without a runbook
		m.Command, m.Runbook, m.Arguments = "apply", "", nil
	}
	return s.checkWithController(ctx, s.c.Boot.Controller(), Request{}.withRecordedRun(m))
}

// withoutUser describes the process after the boot in messages.
const withoutUser = "without your terminal, SSH agent and environment"

// checkWithController checks that afterBoot gets the same runbook and notifications as this session, and can log in.
func (s *session) checkWithController(ctx context.Context, afterBoot *Controller, r Request) error {
	if r.Runbook != "" {
		r.SecretsOf = []string{r.Runbook}
	}
	doc, problems, err := afterBoot.Read(ctx, r, WithSecrets)
	if err != nil {
		return err
	}
	if !problems.HasErrors() && r.Runbook != "" {
		var book *engine.Runbook
		book, problems = doc.Runbook(r.Runbook)
		if !problems.HasErrors() {
			if changed := changedSources(s.doc.Sources(s.book, ""), doc.Sources(book, ""), nil); len(changed) > 0 {
				return fmt.Errorf("%s would differ when the files are read again %s", strings.Join(changed, ", "), withoutUser)
			}
		}
	}
	if problems.HasErrors() {
		return fmt.Errorf("the site cannot be loaded %s: %v", withoutUser, firstError(problems)) //nolint:errorlint // it is no invalid input
	}
	for _, n := range doc.Notifies {
		worksNow := func(own runbooks.Notify) bool { return own.Name == n.Name && own.Unreadable == "" }
		if n.Unreadable != "" && slices.ContainsFunc(s.doc.Notifies, worksNow) {
			return fmt.Errorf("notify %q would stop working %s. %s", n.Name, withoutUser, n.Unreadable)
		}
	}
	return s.checkLoginsAfterBoot(ctx, afterBoot, doc, r)
}

// checkLoginsAfterBoot fails if afterBoot cannot log in to a host that this session can reach.
func (s *session) checkLoginsAfterBoot(ctx context.Context, afterBoot *Controller, doc *runbooks.Document, r Request) error {
	network, err := afterBoot.Connect(ctx, doc, r, func(string) {})
	if err != nil {
		return err
	}
	defer func() { _ = network.Close() }() // nothing was sent
	hosts := records.Hosts(doc.Site, r.Cluster)
	failures := iter.Mapper[string, error]{MaxGoroutines: max(len(hosts), 1)}.Map(hosts, func(host *string) error {
		_, err := network.Conn(ctx, *host)
		if err == nil {
			return nil
		}
		if _, errNow := s.net.Conn(ctx, *host); errNow != nil {
			return nil //nolint:nilerr // this session cannot log in either, which the run's gates report
		}
		cause, _, _ := strings.Cut(transport.Explain(err), "\n")
		return fmt.Errorf("pxrun cannot log in %s: %s", withoutUser, cause)
	})
	return cmp.Or(failures...) // the first error
}

// automaticResumes counts the processes that have continued a run since a person last did.
func automaticResumes(m journal.Meta) int {
	n := 0
	for _, r := range m.Resumed {
		n++
		if byPerson := r.Schedule == "" && !r.Automatic; byPerson {
			n = 0
		}
	}
	return n
}

const (
	// bootPatience is how long after the boot the site may be unreadable, as in /etc/pve or on a network share.
	bootPatience, bootRetry = 10 * time.Minute, 10 * time.Second
	// A run that was away for longer than proceedWithin only finishes the node that was begun. After finishWithin a
	// person decides.
	proceedWithin, finishWithin = time.Hour, 24 * time.Hour
)

// ResumeAfterBoot continues a run that has rebooted this machine, with its saved settings and approval.
func (c *Controller) ResumeAfterBoot(ctx context.Context, id string, signals *Interrupts) error {
	store, err := c.Store()
	if err != nil {
		return err
	}
	record, err := store.Load(id)
	if err != nil {
		return WithJournalExitCode(err)
	}
	if !awaitsBootUnit(record.Info) {
		c.View.Info(fmt.Sprintf("Run %s is not waiting for this reboot.", id))
		return nil
	}
	began := c.Now()
	r, refusal := requestAfterBoot(record, began)
	for {
		err := refusal // a refusal is reported like a failed attempt
		if refusal == nil {
			err = c.resume(ctx, store, id, r, signals)
		}
		if err == nil {
			return nil
		}
		run, readErr := store.Info(id)
		if readErr != nil || !awaitsBootUnit(run) || wasResumedBetween(record.Info, run) {
			return err // the process that has resumed the run, this one or another, reports its outcome
		}
		giveUp := ExitCode(err) == engine.ExitRefused || c.Now().Sub(began) > bootPatience
		if !giveUp {
			if cancelled := engine.SystemClock().Sleep(ctx, bootRetry); cancelled == nil {
				continue
			}
		}
		return c.reportFailedResume(context.WithoutCancel(ctx), store, run.Meta, err)
	}
}

// awaitsBootUnit reports whether a run has stopped, and expects the systemd unit to resume it.
func awaitsBootUnit(run journal.Info) bool {
	return run.State == journal.Interrupted && isResumedByBootUnit(run)
}

// wasResumedBetween compares two readings of a run. Generation counts the processes that have written to its record.
func wasResumedBetween(before, after journal.Info) bool {
	return after.Generation != before.Generation || len(after.Resumed) != len(before.Resumed)
}

// requestAfterBoot builds the resume request. The length of the interruption decides whether the run continues fully,
// only finishes its current node, or is refused.
func requestAfterBoot(record *journal.Record, now time.Time) (Request, error) {
	r := Request{Takeover: true, AutoApprove: true, BeginBy: record.HandedOver.BeginBy}
	away := now.Sub(record.History.Last)
	if away <= proceedWithin {
		return r, nil
	}
	stoppedForReboot := record.History.HandedOver != nil // if it crashed instead, this may be any later boot
	if away > finishWithin || !stoppedForReboot {
		return r, Fail(engine.ExitRefused, fmt.Errorf("the run stopped %s ago", humanize.Duration(away)))
	}
	r.BeginBy = now // the window ends now, so no further node is started
	return r, nil
}

// reportFailedResume writes the cause to the log that `pxrun runs follow` shows, marks the run as no longer waiting,
// and sends a notification.
func (c *Controller) reportFailedResume(ctx context.Context, store *journal.Store, m journal.Meta, cause error) error {
	r := Request{SecretsOf: NoRunbooks()}.withRecordedSite(m)
	text := fmt.Sprintf("run %s was not resumed after the boot, and a node may be out of service: %s\nTo continue: pxrun resume %[1]s%[3]s",
		m.ID, c.Secrets.Redact(transport.Explain(cause)), c.Flags+m.AdvisedPlace().Flags(true))
	writeErr := os.WriteFile(filepath.Join(store.Folder(m.ID), journal.StderrLog), []byte(text+"\n"), 0o600)
	run, _, err := store.Resume(m.ID) // only opens the journal for writing
	if err == nil {
		err = errors.Join(run.Update(func(m *journal.Meta) { m.HandedOver = nil }), run.Close())
	}
	if doc, problems, readErr := c.Read(ctx, r, WithSecrets); readErr == nil && !problems.HasErrors() {
		r.Cluster = m.Cluster // its nodes send for the service "proxmox"
		subject := fmt.Sprintf("pxrun: %s was not resumed after the boot", m.Runbook)
		err = errors.Join(err, c.Notify(ctx, doc, r, notify.Message{Event: string(event.Failed), Subject: subject, Body: text}))
	}
	return Fail(ExitCode(cause), errors.Join(errors.New(text), writeErr, err))
}
