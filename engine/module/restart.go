package module

import (
	"context"
	"errors"
)

// Restartable is a target whose run may outlive a restart of the machine that pxrun runs on.
type Restartable interface {
	// CanRestart says why the run could not continue after such a restart; nil if it could. It changes nothing.
	CanRestart(ctx context.Context) error
	// Restart prepares the run to be resumed, calls order to schedule the reboot, and hands the run over. The reboot must
	// be delayed by a few seconds. Restart always returns an error, which ends the change. The next process checks the
	// outcome.
	Restart(ctx context.Context, machine string, order func() error) error
}

// ErrNoRestart is the answer for a run that has no way to continue after a restart of its own machine.
var ErrNoRestart = errors.New("this kind of run cannot be resumed automatically")

// CanRestart is Restartable.CanRestart for any target.
func CanRestart(ctx context.Context, t Target) error {
	if r, ok := t.(Restartable); ok {
		return r.CanRestart(ctx)
	}
	return ErrNoRestart
}
