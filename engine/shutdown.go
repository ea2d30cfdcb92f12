package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/sourcegraph/conc"
)

// shutdownGrace is how long commands under way may still take at a shutdown. systemd allows a service 90 s by default.
const shutdownGrace = time.Minute

// ErrHandedOver is why things stop when the controller shuts down: see Config.Shutdown. It is an ErrInterrupted.
var ErrHandedOver = fmt.Errorf("%w: the controller is shutting down", ErrInterrupted)

// isHandingOver reports whether the run is left to another process. A person's interrupt is final, whichever came first.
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

// emitHandedOver is the last event of a process that leaves the run unfinished.
func (e *Engine) emitHandedOver(ctx context.Context) error {
	last := event.HandedOver{BeginBy: e.cfg.BeginBy, Restart: e.restartingMachine()}
	if err := e.cfg.Bus.Emit(context.WithoutCancel(ctx), "", "", last); err != nil {
		return &UnrecordedError{err}
	}
	return ErrHandedOver
}
