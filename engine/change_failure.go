package engine

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A failed change may have left its host untouched, changed it in part, reverted itself, or may still be running there. The
// cleanup and a later resume depend on which it was.

// recordFailure judges the error of a change, writes the verdict to the journal, and returns the error with the change's name.
func (c *runningChange) recordFailure(ctx context.Context, done event.ChangeDone, err error) error {
	done.Error = err.Error()
	done.GoesOn = c.mayStillRun(ctx, err)
	if lost, isLost := errors.AsType[*transport.LostError](err); isLost && c.receipt != nil {
		c.r.e.lostCommands.Store(c.Host, lost)
	}
	if isUntouched(err) && c.Undo == nil {
		c.r.undos.restoreCounters(c.Host, c.countersBefore)
		done.Untouched = !done.GoesOn
	} else {
		c.r.undos.recordFailure(c.Host)
	}
	c.r.e.tell(ctx, c.n.task.Path, c.Host, done)

	err = changeError(c.Change, err)
	if reverted, ok := errors.AsType[*module.RevertedError](err); ok { // The module has carried out the undos itself.
		reverting := []module.Change{c.Change}
		if reverted.By != nil {
			reverting = append(reverting, *reverted.By)
		}
		return errors.Join(err, c.r.undos.dropReverted(context.WithoutCancel(ctx), reverting))
	}
	return err
}

// mayStillRun reports whether the host may continue the change, although pxrun has stopped waiting for it.
func (c *runningChange) mayStillRun(ctx context.Context, err error) bool {
	isLost := errors.As(err, new(*transport.LostError))
	// A command may outlive its time limit, if it installs packages or the host cannot be reached to end it.
	commandTimedOut := c.receipt != nil && errors.Is(err, context.DeadlineExceeded)
	return isLost || commandTimedOut || ctx.Err() != nil || errors.Is(err, ErrInterrupted)
}
