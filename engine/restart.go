package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// pxrun may run on a machine that it has to reboot, such as a node of the cluster that it upgrades. The run then prepares its
// own resume, requests the reboot, and ends its process ("hands over"). After the boot, a new process resumes the run.

// Restarter lets a run continue after a restart of the machine that it runs on.
type Restarter interface {
	// Check says why the run could not continue; nil if it could. It changes nothing, and is called often.
	Check(ctx context.Context) error
	// Prepare arranges for a later process to resume the run if this process does not finish it. It may be called
	// repeatedly.
	Prepare(ctx context.Context) error
	// HandOver makes this process stop without ending the run, by closing the channel Config.Shutdown.
	HandOver()
}

// CanRestart implements module.Outside.
func (t *target) CanRestart(ctx context.Context) error {
	if t.e.cfg.Restarter == nil {
		return module.ErrNoRestart
	}
	return t.e.cfg.Restarter.Check(ctx)
}

// Restart implements module.Outside.
func (t *target) Restart(ctx context.Context, machine string, requestReboot func() error) error {
	if !t.mayWrite() {
		return fmt.Errorf("%s cannot be rebooted while planning", machine)
	}
	if err := t.e.expectRestart(ctx, machine); err != nil {
		return module.Untouched(err) // This marks an error that has left the host unchanged.
	}
	if err := requestReboot(); err != nil {
		return err
	}
	t.e.cfg.Restarter.HandOver()
	t.run.stop(ErrHandedOver) // before the change ends, or it would count as a failure
	return ErrHandedOver
}

// expectRestart prepares the run for the end of its process.
func (e *Engine) expectRestart(ctx context.Context, machine string) error {
	err := module.ErrNoRestart
	if e.cfg.Restarter != nil {
		err = e.cfg.Restarter.Prepare(ctx)
	}
	if err != nil {
		return fmt.Errorf("pxrun runs on %s, and would be unable to continue after the reboot: %w", machine, err)
	}
	e.restarting.Store(&machine)
	return nil
}

// restartingMachine names the machine of this process if the run is about to restart it; else it is "".
func (e *Engine) restartingMachine() string {
	if machine := e.restarting.Load(); machine != nil {
		return *machine
	}
	return ""
}

// continuesAfterRestart reports whether a task was cancelled only because the controller's own machine reboots. The
// next process continues that task. Reporting it as cancelled would suggest that the reboot does not happen.
func (e *Engine) continuesAfterRestart(status event.Status) bool {
	return status == event.Cancelled && e.restartingMachine() != "" && e.isHandingOver()
}

// madeBeforeRestart reports whether a task's changes are commands with side effects that all ran before the run rebooted its
// own machine. The resume must not repeat them: for the user, this is one uninterrupted run. Mere checks are repeated.
func (t *target) madeBeforeRestart(changes []module.Change) bool {
	past := t.e.cfg.Past
	if past == nil || t.b.scripted { // A Lua runbook has its own log of finished calls.
		return false
	}
	hasSideEffects := func(c module.Change) bool { return c.Impact.Opaque || c.Risk != module.RiskNone }
	isStillDue := func(c module.Change) bool {
		return isVerifiable(c) || !slices.Contains(past.BeforeRestart, event.Completed{Step: t.n.task.Path, Host: c.Host, ID: c.ID})
	}
	return slices.ContainsFunc(changes, hasSideEffects) && !slices.ContainsFunc(changes, isStillDue)
}

// shutdownGrace is how long running commands may continue after a shutdown begins. systemd allows a service 90 s by
// default.
const shutdownGrace = time.Minute

// ErrHandedOver stops a run when the controller shuts down (Config.Shutdown is closed). Another process can resume the run.
var ErrHandedOver = fmt.Errorf("%w: the controller is shutting down", ErrInterrupted)

// isHandingOver reports whether this process is shutting down and leaves the run to another process. It is false if
// the user has interrupted the run, before or after the shutdown began.
func (e *Engine) isHandingOver() bool {
	select {
	case <-e.cfg.Shutdown:
		return !e.cancelled.Load()
	default:
		return false
	}
}

// emitHandedOver emits the last event of a process that leaves the run to another process.
func (e *Engine) emitHandedOver(ctx context.Context) error {
	last := event.HandedOver{BeginBy: e.cfg.BeginBy, Restart: e.restartingMachine()}
	if err := e.cfg.Bus.Emit(context.WithoutCancel(ctx), noStep, noHost, last); err != nil {
		return &UnrecordedError{err}
	}
	return ErrHandedOver
}
