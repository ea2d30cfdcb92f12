package engine

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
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
		err := n.rewriteAdvice(r.attempt(ctx, n, host, machines, item, o))
		refusal, needsDrain := errors.AsType[*watch.NeedsDrainError](err)
		if !needsDrain || !n.isInRollingBlock() || redrains == maxRedrains {
			return err
		}
		drainTask := r.b.drainTaskOf(n.block)
		if drainTask == nil || drainTask.index > n.index { // No drain precedes the task.
			return err
		}
		changed, drainErr := r.redrain(ctx, drainTask, host, machines, o)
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

// redrain plans and applies the drain task n again.
func (r *run) redrain(ctx context.Context, n *node, host string, machines []inventory.Host, o *outcome) (changed bool, err error) {
	withoutTimeout := ctx // The cleanup after a failure must work even if the drain has timed out.
	ctx, cancel := n.timeout(ctx)
	defer cancel()
	c, err := r.evaluate(ctx, n, host, nil)
	if err != nil || c.skip != "" || n.isDeselected() {
		return false, err
	}
	block := r.blockOf(n.block, host)
	// The module gets one target for planning, and another for applying its changes.
	readOnly := r.newTarget(n, machines)
	readOnly.block = block
	readOnly.key = taskHostItem{n.task.Path, host, c.item}
	writable := r.newTarget(n, machines)
	writable.block = block
	writable.acts = true
	writable.asked = c
	r.e.dropAllCachedReads()
	changes, err := n.plan(ctx, readOnly, c)
	if err != nil || len(changes) == 0 {
		return false, err
	}
	r.e.tell(ctx, n.task.Path, host, event.Note{Text: "the node has received guests since its drain: draining it again", Result: true})
	err = r.applyExtraDrainChanges(ctx, withoutTimeout, c, readOnly, writable, changes, o)
	return true, cause(ctx, err) // A cancellation gets its reason, such as the timeout.
}

// applyExtraDrainChanges checks and applies the additional changes of a drain task that has already run once.
func (r *run) applyExtraDrainChanges(
	ctx, withoutTimeout context.Context, c *call, readOnly, writable *target, changes []module.Change, o *outcome,
) error {
	n, host := readOnly.n, readOnly.key.host
	// The block may be watching its upgraded hosts for incidents.
	// After an incident, this host will not be upgraded, so no guest must be shut down for it.
	if w := r.watchOf(n.block); w != nil {
		if err := r.checkWatchBeforeChange(ctx, w, host); err != nil {
			return err
		}
	}
	approved := r.approved.of(n.task.Path, host, c.item)
	if err := n.rejectUnapproved(approved, changes); err != nil {
		return err
	}
	if err := n.runCheckBlocks(ctx, readOnly, c, changes); err != nil {
		return err
	}
	o.status = worse(o.status, event.Changed)
	return r.converge(ctx, withoutTimeout, c, readOnly, writable, approved, changes, o)
}
