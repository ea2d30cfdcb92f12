package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc"
)

const (
	// maxParallelItems limits how many for_each items of a task run at once. Config.Parallelism also applies.
	maxParallelItems = 16
	// queuedItems is how many items are started beyond the capacity of a slot (a named concurrency limit in Change.Slots).
	// The extra items keep the slot busy while others are still reading or starting.
	queuedItems = 3
)

// runsItemsInParallel reports whether the task's items run concurrently. A task with hooks or checks runs one item at
// a time.
func (n *node) runsItemsInParallel() bool {
	return n.spec.ItemsAtOnce && n.task.Items != nil && len(n.task.hooks()) == 0
}

// performItems runs the for_each items of a task for the host subject. After a failure no further item starts, but
// running items finish. The outcome lists the items in their declared order.
func (r *run) performItems(ctx context.Context, n *node, subject string, on []inventory.Host, items []*Item) *outcome {
	parts := make([]*outcome, len(items))
	do := func(i int) (mayContinue bool) {
		o := &outcome{status: event.Skipped, result: HostResult{Status: event.Skipped}}
		o.err = r.tryItem(n, subject, items[i], func() error { return r.item(ctx, n, subject, on, items[i], o) })
		if o.err != nil {
			o.result.Status = statusOf(o.err)
		}
		r.saveFailure(n, subject, items[i], o)
		parts[i] = o
		return o.err == nil || n.goesOnAfter(o.err)
	}
	if n.runsItemsInParallel() {
		r.runItemsInParallel(ctx, n, subject, items, do)
	} else {
		for i := range items {
			if !do(i) {
				break
			}
		}
	}
	joined := r.joinItems(n, subject, items, parts)
	if n.task.Items != nil && n.isInBlockOrIgnored() { // it tells a resume that the records of the items are complete
		r.saveFailure(n, subject, nil, joined)
	}
	return joined
}

// runItemsInParallel calls do concurrently for the items until one fails. Later items may overtake an item whose slot
// is full.
func (r *run) runItemsInParallel(ctx context.Context, n *node, subject string, items []*Item, do func(i int) bool) {
	queue := &slotPlan{held: map[string]int{}, entered: make([]bool, len(items))}
	for _, item := range items {
		queue.slots = append(queue.slots, n.slotLimits(r.approved.of(n.task.Path, subject, item.Key)))
	}
	type result struct {
		i  int
		ok bool
	}
	ended := make(chan result, len(items))
	var work conc.WaitGroup
	defer work.Wait()
	progress := event.Progress{Of: len(items)}
	running, failed := 0, false
	for { // Each round starts as many items as the limits allow, and then waits for one to end.
		r.e.tell(ctx, n.task.Path, subject, progress)
		for ; !failed && running < min(maxParallelItems, r.e.cfg.Parallelism); running++ {
			i := queue.enter()
			if i < 0 { // No item is left, or the slots of all remaining items are full.
				break
			}
			work.Go(func() {
				finished := result{i: i}
				defer func() { ended <- finished }() // also after a panic
				finished.ok = do(i)
			})
		}
		if running == 0 {
			return
		}
		finished := <-ended
		running--
		queue.leave(finished.i)
		if finished.ok {
			progress.Done++
		} else {
			progress.Failed++
			failed = true
		}
	}
}

// slotLimits returns, for each slot that an item's approved changes need, how many items may be running. No extra
// items queue if the task has a timeout, because waiting would use it up. Disruptive changes do not queue either,
// because a queued change would still run after another has failed.
func (n *node) slotLimits(approved *HostPlan) map[string]int {
	if approved == nil {
		return nil
	}
	slots := map[string]int{}
	for _, c := range approved.Changes {
		for name, most := range c.Slots {
			slots[name] = most
			if n.task.Timeout == 0 && c.Risk != module.RiskDisruptive {
				slots[name] += queuedItems
			}
		}
	}
	return slots
}

// joinItems sums up the outcomes of items; nil stands for one that was not begun.
func (r *run) joinItems(n *node, subject string, items []*Item, parts []*outcome) *outcome {
	o := &outcome{status: event.Skipped}
	var notStarted []made
	var failures []error
	results := make([]HostResult, len(parts))
	for i, part := range parts {
		if part == nil {
			notStarted = append(notStarted, r.promised(n, subject, items[i])...)
			continue
		}
		results[i] = part.result
		o.status = worse(o.status, part.status)
		o.done = append(o.done, part.done...)
		o.notDone = append(o.notDone, part.notDone...)
		o.calls = append(o.calls, part.calls...)
		// If more than one item can fail, each error names its item. A nil item is a task without for_each.
		severalMayFail := n.runsItemsInParallel() || ((n.keepsGoing() || n.task.OnFailure == Ignore) && items[i] != nil)
		switch {
		case part.err == nil:
		case severalMayFail && isFailure(statusOf(part.err)):
			failures = append(failures, fmt.Errorf("%s: %w", items[i].Key, part.err))
		default:
			o.err = part.err
		}
	}
	o.notDone = append(o.notDone, notStarted...)
	o.result = joinResults(items, results)
	if len(failures) > 0 {
		o.err = errors.Join(failures...)
	}
	if o.err != nil {
		o.end(o.err)
	}
	return o
}

// appendItemChanges appends those changes of one item that the plans of later items must consider: changes on a host,
// settings, hooks, and uses of shared resources, such as a node's memory or a cluster's placement groups.
func (p *planner) appendItemChanges(planned []module.Planned, n *node, h HostPlan) []module.Planned {
	for _, c := range h.Changes {
		competes := n.spec.ItemsAtOnce || (n.spec.Scope == module.PerCluster && c.Intent != nil)
		onHost := n.spec.Scope == module.PerHost && p.shouldAssumeChange(n, c)
		if c.Setting || onHost || (competes && c.Hook == "") {
			planned = append(planned, plannedBy(n, h, c))
		} else if c.Hook != "" && !n.spec.ItemsAtOnce {
			planned = append(planned, asPlanned(n.task.hookModule(), c))
		}
	}
	return planned
}
