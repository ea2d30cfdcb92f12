package controller

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/pxrun/pxrun/internal/app/journal"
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
