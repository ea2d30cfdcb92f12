package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc"
)

// Some modules let the for_each items of a task run concurrently, for example to create many guests. Their changes name slots
// (Change.Slots): shared resources, each with a limit on its concurrent users. An item starts when all of its slots have room,
// so later items may overtake one that waits.

const (
	// maxParallelItems limits how many items of a task run at once. Config.Parallelism also applies.
	maxParallelItems = 16
	// queuedItems is how many items are started beyond the capacity of a slot. The extra items keep the slot busy while others
	// are still reading or starting.
	queuedItems = 3
)

// runsItemsInParallel reports whether the task's items run concurrently. A task with hooks or checks runs one item at
// a time.
func (n *node) runsItemsInParallel() bool {
	return n.spec.ItemsAtOnce && n.task.Items != nil && len(n.task.hooks()) == 0
}

// runItemsInParallel starts items until one fails. It returns the outcome of each item, or nil for one that was not begun.
func (r *run) runItemsInParallel(ctx context.Context, n *node, subject string, on []inventory.Host, items []*Item) []*outcome {
	parts := make([]*outcome, len(items))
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
			i := queue.enter() // Take the first waiting item whose slots have room.
			if i < 0 {         // No item is left, or the slots of all remaining items are full.
				break
			}
			work.Go(func() {
				finished := result{i: i}
				defer func() { ended <- finished }() // also after a panic
				parts[i] = r.runItemToOutcome(ctx, n, subject, on, items[i])
				finished.ok = n.allowsMoreItemsAfter(parts[i])
			})
		}
		if running == 0 {
			return parts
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
