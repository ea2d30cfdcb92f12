package engine

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
)

// ErrHandedOver is why things stop when the controller shuts down: see Config.Shutdown. It is an ErrInterrupted.
var ErrHandedOver = fmt.Errorf("%w: the controller is shutting down", ErrInterrupted)

// handingOver reports whether the run is left to another process. A person's interrupt is final, whichever came first.
func (e *Engine) handingOver() bool {
	select {
	case <-e.cfg.Shutdown:
		return !e.cancelled.Load()
	default:
		return false
	}
}

// handOver is the last event of a process that leaves the run unfinished.
func (e *Engine) handOver(ctx context.Context) error {
	if err := e.cfg.Bus.Emit(context.WithoutCancel(ctx), "", "", event.HandedOver{BeginBy: e.cfg.BeginBy}); err != nil {
		return &UnrecordedError{err}
	}
	return ErrHandedOver
}
