package engine

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/inventory"
)

// Suppose that a rolling block has drained pve1, and that somebody starts a guest there before the upgrade begins. The upgrade
// task then refuses with a NeedsDrainError. Instead of failing, the run repeats the block's drain task, and retries the upgrade.
//
// In the parameters below, n is a task (type node), host is the host for which the task is evaluated, and machines are the
// hosts that its module acts on. The outcome o belongs to the upgrade task, and also receives the changes of the repeated drain.

// maxRedrains limits how often a host is drained again, in case somebody keeps starting guests on it.
const maxRedrains = 3

// attemptWithRedrain attempts task n, and drains the host again if the task asks for that.
func (r *run) attemptWithRedrain(ctx context.Context, n *node, host string, machines []inventory.Host, item *Item, o *outcome) error {
	for redrains := 0; ; redrains++ {
		if err := r.stopped(); err != nil {
			return err
		}
		err := n.rewriteAdvice(r.newAttempt(n, host, machines, item, o).perform(ctx))
		refusal, needsDrain := errors.AsType[*watch.NeedsDrainError](err)
		if !needsDrain || !n.isInRollingBlock() || redrains == maxRedrains {
			return err
		}
		drainTask := r.b.drainTaskOf(n.block)
		if drainTask == nil || drainTask.index > n.index { // No drain precedes the task.
			return err
		}
		changed, drainErr := r.newAttempt(drainTask, host, machines, nil, o).redrain(ctx)
		if drainErr != nil {
			return errors.Join(err, drainTask.rewriteAdvice(drainErr))
		}
		if guestsLeftOnTheirOwn := refusal.EmptyAgain; !changed && !guestsLeftOnTheirOwn { // The guests are still there.
			return err
		}
		o.notDone = nil // The next attempt plans these changes again.
	}
}

// drainTaskOf returns the task that orders a rolling block's hosts and takes them out of service, or nil.
func (b *book) drainTaskOf(block *Rolling) *node {
	n, _ := b.roller(block)
	return n
}

// redrain plans and applies a drain task again. The task has been opened and finished before, so those phases are left out.
func (a *attempt) redrain(ctx context.Context) (changed bool, err error) {
	ctx = a.startTimer(ctx)
	defer func() { err = a.end(ctx, err) }()

	if err := a.evaluate(ctx); err != nil || a.call.skip != "" || a.n.isDeselected() {
		return false, err
	}
	a.r.e.dropAllCachedReads()
	return a.drainAgain(ctx)
}

// drainAgain plans a drain task whose passes have ended, and makes the changes that it finds.
func (a *attempt) drainAgain(ctx context.Context) (changed bool, err error) {
	if a.changes, err = a.n.plan(ctx, a.readOnly, a.call); err != nil || len(a.changes) == 0 {
		return false, err
	}
	if err := a.admit(ctx, secondDrain); err != nil {
		return false, err
	}
	a.outcome.status = worse(a.outcome.status, event.Changed)
	return true, a.applyAndProve(ctx)
}
