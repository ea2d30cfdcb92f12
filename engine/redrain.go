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
// there since the drain, it runs the block's drain task (its Roller) again with the same policies, and retries.
func (r *run) attemptWithRedrain(ctx context.Context, n *node, subject string, on []inventory.Host, item *Item, o *outcome) error {
	for redrains := 0; ; redrains++ {
		err := n.rewriteAdvice(r.attempt(ctx, n, subject, on, item, o))
		refusal, needsDrain := errors.AsType[*watch.DrainedError](err)
		if !needsDrain || n.block == nil || redrains == maxRedrains {
			return err
		}
		roller, _ := r.b.roller(n.block)
		if roller == nil || roller.index > n.index {
			return err
		}
		changed, failed := r.redrain(ctx, roller, subject, on, o)
		if failed != nil {
			return errors.Join(err, roller.rewriteAdvice(failed))
		}
		if emptiedItself := refusal.Passed; !changed && !emptiedItself { // A retry would meet the same guests.
			return err
		}
		o.notDone = nil // The next attempt plans these changes again.
	}
}

// redrain plans and applies the drain task n again. The target look is read-only, and act may make changes.
func (r *run) redrain(ctx context.Context, n *node, host string, on []inventory.Host, o *outcome) (changed bool, err error) {
	unbounded := ctx
	ctx, cancel := n.timeout(ctx)
	defer cancel()
	c, err := r.evaluate(ctx, n, host, nil)
	if err != nil || c.skip != "" || n.left != "" {
		return false, err
	}
	block := r.blockOf(n.block, host)
	look := &target{e: r.e, b: r.b, n: n, hosts: on, run: r, block: block, key: approvedKey{n.task.Path, host, c.item}}
	act := &target{e: r.e, b: r.b, n: n, hosts: on, run: r, block: block, acts: true, asked: c}
	r.e.links.forget(everyHost)
	changes, err := n.plan(ctx, look, c)
	if err != nil || len(changes) == 0 {
		return false, err
	}
	r.e.tell(ctx, n.task.Path, host, event.Note{Text: "the node has received guests since its drain: draining it again", Result: true})
	return true, cause(ctx, r.applyExtraDrainChanges(ctx, unbounded, c, look, act, changes, o))
}

// applyExtraDrainChanges checks and applies the additional changes of a drain task that has already run once.
func (r *run) applyExtraDrainChanges(
	ctx, unbounded context.Context, c *call, look, act *target, changes []module.Change, o *outcome,
) error {
	n, host := look.n, look.key.host
	value, _ := r.watches.Load(n.block)
	if w, _ := value.(*blockWatch); w != nil { // no guest is shut down for a host that will not be changed
		if err := r.checkWatchBeforeChange(ctx, w, host); err != nil {
			return err
		}
	}
	approved := r.approved.of(n.task.Path, host, c.item)
	if err := n.rejectUnapproved(approved, changes); err != nil {
		return err
	}
	if err := n.pass(ctx, look, c, changes); err != nil {
		return err
	}
	o.status = worse(o.status, event.Changed)
	return r.converge(ctx, unbounded, c, look, act, approved, changes, o)
}
