package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/sourcegraph/conc"
)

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

// untilShutdown derives a context that a shutdown ends at once.
func (e *Engine) untilShutdown(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var waiter conc.WaitGroup
	waiter.Go(func() {
		select {
		case <-e.cfg.Shutdown:
			cancel(ErrHandedOver)
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel(nil)
		waiter.Wait()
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
