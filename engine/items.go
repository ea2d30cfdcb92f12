package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc"
	"github.com/zclconf/go-cty/cty"
)

// A task with for_each = ["a", "b", "c"] runs three times for each host. If "b" fails, "c" is not begun, unless the task
// tolerates the failure. Items that already run in parallel still finish. This file runs the items for one host, and joins
// their outcomes into the outcome of the task. A task without for_each has a single item, which is nil.
//
// subject is the host for which the task runs. machines are the hosts on which it acts: the subject, its delegate, or all
// hosts of a cluster-wide task.
//
// Some modules let items run concurrently. They compete for slots (Change.Slots), whose capacity run.occupy enforces. slotLimits
// only decides when an item starts, and later items may overtake one that waits.

// performItems runs the items and returns their joined outcome.
func (r *run) performItems(ctx context.Context, n *node, subject string, machines []inventory.Host, items []*Item) *outcome {
	var outcomes []*outcome
	if n.runsItemsInParallel() {
		outcomes = r.runItemsInParallel(ctx, n, subject, machines, items)
	} else {
		outcomes = r.runItemsInOrder(ctx, n, subject, machines, items)
	}
	joined := r.joinItems(n, subject, items, outcomes)
	// A resume may reuse the stored failures of these items instead of running them again. One more entry, without an item, tells
	// the resume that the stored failures are complete.
	if n.task.Items != nil && n.isInBlockOrIgnored() {
		var wholeTask *Item
		r.updateStoredFailure(n, subject, wholeTask, joined)
	}
	return joined
}

// runItemsInOrder returns the outcome of each item, or nil for one that was not begun.
func (r *run) runItemsInOrder(ctx context.Context, n *node, subject string, machines []inventory.Host, items []*Item) []*outcome {
	outcomes := make([]*outcome, len(items))
	for i, item := range items {
		outcomes[i] = r.runItemToOutcome(ctx, n, subject, machines, item)
		if !n.allowsMoreItemsAfter(outcomes[i]) {
			break
		}
	}
	return outcomes
}

// runItemToOutcome runs one item, and stores its failure for a resume.
func (r *run) runItemToOutcome(ctx context.Context, n *node, subject string, machines []inventory.Host, item *Item) *outcome {
	o := &outcome{status: event.Skipped, result: HostResult{Status: event.Skipped}}
	runItem := func() error { return r.item(ctx, n, subject, machines, item, o) }
	o.err = r.runItemIfViable(n, subject, item, runItem) // It is not viable if its plan or a dependency has failed.
	if o.err != nil {
		o.result.Status = statusOf(o.err)
	}
	r.updateStoredFailure(n, subject, item, o)
	return o
}

// allowsMoreItemsAfter reports whether an item has succeeded, or the task is declared to continue past its failure.
func (n *node) allowsMoreItemsAfter(o *outcome) bool { return o.err == nil || n.continuesAfter(o.err) }

// joinItems combines the outcomes of the items into the outcome of the task. An item that was not begun has a nil outcome.
//
// If the task can have several failed items, its error lists them with their keys, as in "a: timeout" and "c: not found".
// Otherwise, or if no item counts as failed, it is the last error of any item.
func (r *run) joinItems(n *node, subject string, items []*Item, outcomes []*outcome) *outcome {
	joined := &outcome{status: event.Skipped}
	var plannedButNotBegun []made
	var failuresWithKeys []error
	results := make([]HostResult, len(outcomes))
	for i, ofItem := range outcomes {
		if ofItem == nil { // The changes that the plan has promised for the item are reported as not done.
			plannedButNotBegun = append(plannedButNotBegun, r.promised(n, subject, items[i])...)
			continue
		}
		results[i] = ofItem.result
		joined.status = worse(joined.status, ofItem.status)
		joined.done = append(joined.done, ofItem.done...)          // the changes that were made
		joined.notDone = append(joined.notDone, ofItem.notDone...) // and those that were not
		joined.calls = append(joined.calls, ofItem.calls...)
		joined.err = cmp.Or(ofItem.err, joined.err)
		loopContinuesAfterFailure := (n.keepsGoing() || n.task.OnFailure == Ignore) && items[i] != nil
		severalMayFail := n.runsItemsInParallel() || loopContinuesAfterFailure
		if ofItem.err != nil && severalMayFail && isFailure(statusOf(ofItem.err)) {
			failuresWithKeys = append(failuresWithKeys, fmt.Errorf("%s: %w", items[i].Key, ofItem.err))
		}
	}
	joined.notDone = append(joined.notDone, plannedButNotBegun...)
	joined.result = joinResults(items, results)
	joined.err = cmp.Or(errors.Join(failuresWithKeys...), joined.err)
	if joined.err != nil {
		joined.end(joined.err) // This sets the status from the error.
	}
	return joined
}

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

// joinResults combines the results of a task's items on one host. Outputs comes from the last item that has outputs.
func joinResults(items []*Item, results []HostResult) HostResult {
	if hasNoForEach := len(items) == 1 && items[0] == nil; hasNoForEach {
		return results[0]
	}
	joined := HostResult{Status: event.Skipped}
	successful := make(map[string]cty.Value, len(items))
	others := map[string]cty.Value{}
	for i, result := range results {
		if result.Outputs != cty.NilVal {
			joined.Outputs = result.Outputs
		}
		fields := outputsAndChanged(result)
		status := cmp.Or(result.Status, event.NotRun)
		isUnsuccessful := severity[status] >= severity[event.NotRun] // not run, cancelled, unreachable, refused or failed
		if status == event.Skipped || isUnsuccessful {
			fields["status"] = cty.StringVal(string(status))
			others[items[i].Key] = cty.ObjectVal(fields)
			continue
		}
		joined.Status = worse(joined.Status, result.Status)
		joined.Changed = joined.Changed || result.Changed
		joined.Forecast = joined.Forecast || result.Forecast
		successful[items[i].Key] = cty.ObjectVal(fields)
	}
	joined.Items = cty.ObjectVal(successful)
	if len(others) > 0 {
		joined.OtherItems = cty.ObjectVal(others)
	}
	return joined
}

// outputsAndChanged returns the fields that an expression can read from an item's result.
func outputsAndChanged(result HostResult) map[string]cty.Value {
	fields := attributes(result.Outputs)
	fields["changed"] = cty.BoolVal(result.Changed)
	if result.Forecast { // The item is only planned so far.
		fields["changed"] = cty.UnknownVal(cty.Bool)
	}
	return fields
}
