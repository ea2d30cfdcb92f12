package engine

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/inventory"
)

// maxRedrains limits how often a host is drained again, in case somebody keeps starting guests on it.
const maxRedrains = 3

// attemptWithRedrain calls run.attempt. If the task needs a drained host, and somebody has started or migrated a guest
// there since the drain, it runs the block's drain task again with the same policies, and retries.
func (r *run) attemptWithRedrain(ctx context.Context, n *node, subject string, machines []inventory.Host, item *Item, o *outcome) error {
	for redrains := 0; ; redrains++ {
		err := n.rewriteAdvice(r.attempt(ctx, n, subject, machines, item, o))
		refusal, needsDrain := errors.AsType[*watch.NeedsDrainError](err)
		if !needsDrain || !n.isInRollingBlock() || redrains == maxRedrains {
			return err
		}
		drainTask := r.b.drainTaskOf(n.block)
		if drainTask == nil || drainTask.index > n.index {
			return err
		}
		changed, drainErr := r.redrain(ctx, drainTask, subject, machines, o)
		if drainErr != nil {
			return errors.Join(err, drainTask.rewriteAdvice(drainErr))
		}
		if emptiedItself := refusal.EmptyAgain; !changed && !emptiedItself { // A retry would meet the same guests.
			return err
		}
		o.notDone = nil // The next attempt plans these changes again.
	}
}

// redrain plans and applies the drain task n again.
func (r *run) redrain(ctx context.Context, n *node, host string, machines []inventory.Host, o *outcome) (changed bool, err error) {
	withoutTimeout := ctx
	ctx, cancel := n.timeout(ctx)
	defer cancel()
	c, err := r.evaluate(ctx, n, host, nil)
	if err != nil || c.skip != "" || n.isDeselected() {
		return false, err
	}
	block := r.blockOf(n.block, host)
	readOnly := &target{e: r.e, b: r.b, n: n, hosts: machines, run: r, block: block, key: taskHostItem{n.task.Path, host, c.item}}
	writable := &target{e: r.e, b: r.b, n: n, hosts: machines, run: r, block: block, acts: true, asked: c} // It may write, for call c.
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
	// Check for incidents first. After one, the host will not be upgraded, so no guest must be shut down for it.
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
