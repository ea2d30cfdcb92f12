package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/inventory"
)

// undoQueue runs undos in the order that its caller chooses, with one exception. While an undo waits for a locked guest,
// which can take hours, the queue runs the undos that start other guests.
type undoQueue struct {
	engine *Engine
	site   *inventory.Site
	// mayContinue is false once no further command may be sent, for example after the loss of the lease.
	mayContinue func() bool
	// starts are the starts that may still run early, and started are those that have done so successfully.
	starts, started []event.Pending
}

// newUndoQueue takes the undos that the caller intends to run, oldest first.
func (e *Engine) newUndoQueue(site *inventory.Site, pending []event.Pending, mayContinue func() bool) *undoQueue {
	q := &undoQueue{engine: e, site: site, mayContinue: mayContinue}
	for _, p := range slices.Backward(pending) {
		guest := p.Undo.Guest
		startsInPlace := guest != nil && guest.From == guest.To // as opposed to a migration
		if p.Undo.Apart && startsInPlace {
			q.starts = append(q.starts, p)
		}
	}
	return q
}

// newQueue returns a queue for the selected undos of a run.
func (u *undos) newQueue(all []pendingUndo, selected func(pendingUndo) bool) *undoQueue {
	var pending []event.Pending
	for _, p := range all {
		if selected(p) {
			pending = append(pending, p.Pending)
		}
	}
	return u.r.e.newUndoQueue(u.r.b.rb.Site, pending, u.mayRevert)
}

// isGuestLocked reports whether an undo has failed on a guest's lock. The exit statuses of a site's undos have no such meaning.
func isGuestLocked(p event.Pending, err error) bool {
	return p.Undo.Origin == nil && gueststart.IsLocked(err)
}

// revert runs an undo, unless the undo has already run early, and records the result.
func (q *undoQueue) revert(ctx context.Context, p event.Pending) error {
	same := func(other event.Pending) bool {
		return other.Run == p.Run && other.ID == p.ID && other.Undo.Host == p.Undo.Host
	}
	if slices.ContainsFunc(q.started, same) {
		return nil
	}
	q.starts = slices.DeleteFunc(q.starts, same)
	result := q.engine.attemptUndo(ctx, nil, q.site, p)
	if isGuestLocked(p, result.err) {
		result = q.retryWhileLocked(ctx, p, result)
	}
	return q.engine.recordUndo(ctx, q.site, p, result)
}

// retryWhileLocked repeats an undo until its guest is unlocked, and returns the last result.
func (q *undoQueue) retryWhileLocked(ctx context.Context, p event.Pending, result undoResult) undoResult {
	const until = "a locked guest can start"
	e, clock := q.engine, q.engine.cfg.Clock
	host := e.undoneOf(q.site, p).About
	e.tell(ctx, p.Step, host, event.Waiting{For: until, Saw: result.err.Error(), Limit: gueststart.LockTimeout})
	for isGuestLocked(p, result.err) && clock.Now().Sub(result.began) < gueststart.LockTimeout {
		q.startOtherGuests(ctx)
		if clock.Sleep(ctx, gueststart.RetryEvery) != nil || !q.mayContinue() {
			break
		}
		result.stdout, result.err = e.takeBack(ctx, q.site, p)
	}
	e.tell(context.WithoutCancel(ctx), p.Step, host, event.Waited{For: until, Duration: clock.Now().Sub(result.began)})
	return result
}

// startOtherGuests tries each remaining start once. A start that fails is repeated at its usual place in the order,
// because its guest may need the locked one.
func (q *undoQueue) startOtherGuests(ctx context.Context) {
	var locked []event.Pending
	for _, p := range q.starts {
		if !q.mayContinue() {
			return
		}
		result := undoResult{began: q.engine.cfg.Clock.Now()}
		result.stdout, result.err = q.engine.takeBack(ctx, q.site, p)
		switch {
		case isGuestLocked(p, result.err):
			locked = append(locked, p)
		case result.err == nil && q.engine.recordUndo(ctx, q.site, p, result) == nil:
			q.started = append(q.started, p)
		}
	}
	q.starts = locked
}
