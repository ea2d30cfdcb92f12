package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/sourcegraph/conc/iter"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
)

// pxrun may run on a node that its own run reboots. Something must then resume the run after the boot: the timer or
// server that started it, or else a systemd unit that Boot installs. The engine calls restarter.Check while it plans,
// Prepare before the reboot, and HandOver to stop this process without ending the run.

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
	plansSchedule := s.run == nil && s.req.ArgumentsInFile && s.req.Script.File == ""
	return s.req.Schedule != "" || plansSchedule || s.c.Supervised
}

// Check implements engine.Restarter.
func (k *restarter) Check(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.checked {
		k.obstacle, k.checked = k.checkResumable(ctx), ctx.Err() == nil
	}
	return k.obstacle
}

// checkResumable verifies that the process after the boot will be able to load the site and log in.
func (k *restarter) checkResumable(ctx context.Context) error {
	s := k.s
	m, err := s.meta("apply")
	if s.run != nil {
		m, err = s.run.Meta(), nil
	}
	withheld := slices.Concat(m.Withheld, s.withheld())
	switch {
	case err != nil:
		return err
	case m.Command == replName:
		return module.ErrNoRestart
	case automaticResumes(m) > 2*len(s.doc.Site.Hosts)+3: // a container may move twice for each node
		return fmt.Errorf("the run was already resumed automatically %d times", automaticResumes(m))
	case k.supervised():
		return nil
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
	if s.req.Script.File != "" { // a script reads its site as a whole
		m.Command, m.Runbook, m.Arguments = "apply", "", nil
	}
	return s.checkWithController(ctx, s.c.Boot.Controller(), Request{}.withRecordedRun(m))
}

// withoutUser describes the process after the boot in messages.
const withoutUser = "without your terminal, SSH agent and environment"

// checkWithController checks that another controller reads the site as this session
// has, and can log in to the run's cluster.
func (s *session) checkWithController(ctx context.Context, afterBoot *Controller, r Request) error {
	if r.Runbook != "" {
		r.SecretsOf = []string{r.Runbook}
	}
	doc, problems, err := afterBoot.Read(ctx, r, true)
	if err != nil {
		return err
	}
	if !problems.HasErrors() && r.Runbook != "" {
		book, more := doc.Runbook(r.Runbook)
		if problems = more; !problems.HasErrors() {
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
			return nil //nolint:nilerr // a host that is down is for the gates
		}
		cause, _, _ := strings.Cut(transport.Explain(err), "\n")
		return fmt.Errorf("pxrun cannot log in %s: %s", withoutUser, cause)
	})
	if i := slices.IndexFunc(failures, func(err error) bool { return err != nil }); i >= 0 {
		return failures[i]
	}
	return nil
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

// Prepare implements engine.Restarter. It checks again: the files may have been edited since the plan.
func (k *restarter) Prepare(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.prepared {
		return nil
	}
	if err := k.checkResumable(ctx); err != nil {
		return err
	}
	s, unit := k.s, !k.supervised()
	// A rehearsal installs nothing, and lists the unit in its summary.
	if s.engine.LeaveOut("", "the unit that continues the run after a reboot of this machine") {
		return nil
	}
	k.prepared = true // so that finish removes what a failure leaves
	// Signals arrive at the Interrupts of the command, which may have several runs.
	cmp.Or(s.signals.command, s.signals).ExpectsRestart.Store(true)
	if s.req.Schedule != "" {
		return nil // its claim is on the board
	}
	err := s.run.Update(func(m *journal.Meta) {
		m.HandedOver = &journal.Handover{At: s.c.Now(), BeginBy: s.req.BeginBy, Unit: unit}
	})
	if err == nil && unit {
		err = s.c.Boot.Install(s.run.Meta())
	}
	return err
}

// HandOver implements engine.Restarter.
func (k *restarter) HandOver() { k.s.signals.HandOver() }

// finish reports whether the run is waiting for the reboot. If it is not, finish reverts Prepare.
func (k *restarter) finish() bool {
	if k == nil || !k.prepared {
		return false
	}
	s := k.s
	if s.run.History().HandedOver != nil {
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

// ScriptOf lists the Lua runbook of a run, if it has one.
func ScriptOf(m journal.Meta) []string {
	if script := m.Extra[extraScript]; script != "" {
		return []string{script}
	}
	return nil
}
