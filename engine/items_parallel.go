package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc"
)

// Some modules let the for_each items of a task (node) run concurrently, for example to create many guests. The items compete
// for shared resources, called slots. Each change names its slots, and how many changes may use each at once (Change.Slots).
// run.occupy enforces that capacity, by making a change wait. This file only decides when an item starts: when each of its
// slots has fewer running items than slotLimits allows. Later items may overtake one that waits.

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

// endedParallelItem is what the goroutine of an item reports when it ends.
type endedParallelItem struct {
	index int
	ok    bool // Further items may start.
}

// runItemsInParallel runs the items of a task for the host subject. After a failure it starts no more items, but waits for the
// running ones. It returns the outcome of each item, or nil for one that was not started.
func (r *run) runItemsInParallel(ctx context.Context, n *node, subject string, on []inventory.Host, items []*Item) []*outcome {
	outcomes := make([]*outcome, len(items))
	queue := r.newItemQueue(n, subject, items)
	ended := make(chan endedParallelItem, len(items))
	runItem := func(i int) {
		item := endedParallelItem{index: i}
		defer func() { ended <- item }() // also after a panic
		outcomes[i] = r.runItemToOutcome(ctx, n, subject, on, items[i])
		item.ok = n.allowsMoreItemsAfter(outcomes[i])
	}
	var work conc.WaitGroup
	defer work.Wait()

	progress := event.Progress{Of: len(items)}
	running, limit := 0, min(maxParallelItems, r.e.cfg.Parallelism)
	for {
		r.e.tell(ctx, n.task.Path, subject, progress)

		// Start as many items as the limits allow.
		for progress.Failed == 0 && running < limit {
			next := queue.enter()
			if next < 0 {
				break
			}
			work.Go(func() { runItem(next) })
			running++
		}
		if running == 0 {
			return outcomes
		}

		// Wait for one item to end.
		item := <-ended
		running--
		queue.leave(item.index)
		if item.ok {
			progress.Done++
		} else {
			progress.Failed++
		}
	}
}

// newItemQueue returns a queue in which all items wait. Its method enter takes the slots of the first item that can start, and
// returns that item's index, or -1. Its method leave frees an item's slots.
func (r *run) newItemQueue(n *node, subject string, items []*Item) *slotPlan {
	queue := &slotPlan{held: map[string]int{}, entered: make([]bool, len(items))}
	for _, item := range items {
		approved := r.approved.of(n.task.Path, subject, item.Key)
		queue.slots = append(queue.slots, n.slotLimits(approved))
	}
	return queue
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
