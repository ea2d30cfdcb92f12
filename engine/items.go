package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc"
	"github.com/zclconf/go-cty/cty"
)

// A task with for_each = ["a", "b", "c"] runs three times for each host. If "b" fails, "c" is not begun, unless the task
// tolerates the failure. Items that already run in parallel still finish. This file runs the items for one host, and joins
// their outcomes into the outcome of the task. A task without for_each has a single item, which is nil.
//
// Some modules let items run concurrently. They compete for slots (Change.Slots), whose capacity run.occupy enforces. slotLimits
// only decides when an item starts, and later items may overtake one that waits.

// assignment is the work of task n for one host.
type assignment struct {
	r *run
	n *node
	// subject is the host for which the task is evaluated.
	subject string
	// machines are the hosts on which the task acts: the subject, its delegate, or all hosts of a cluster-wide task.
	machines []inventory.Host
}

// performItems runs the items and returns their joined outcome.
func (s assignment) performItems(ctx context.Context, items []*Item) *outcome {
	joined := s.joinItems(items, s.runItemsInStages(ctx, items))
	// A resume may reuse the stored failures of these items instead of running them again. One more entry, without an item, tells
	// the resume that the stored failures are complete.
	if s.n.task.Items != nil && s.n.isInBlockOrIgnored() {
		var wholeTask *Item
		s.r.updateStoredFailure(s.n, s.subject, wholeTask, joined)
	}
	return joined
}

// runItemsInStages runs an item after those whose milestones its approved changes await. Usually there is one stage.
// It returns the outcome of each item, or nil for one that was not begun.
func (s assignment) runItemsInStages(ctx context.Context, items []*Item) []*outcome {
	run := s.runItemsInOrder
	if s.n.runsItemsInParallel() {
		run = s.runItemsInParallel
	}
	if len(items) < 2 {
		return run(ctx, items)
	}
	work := lists.Map(items, func(item *Item) []module.Change {
		return cmp.Or(s.r.approved.of(s.n.task.Path, s.subject, item.Key), &HostPlan{}).Changes
	})
	outcomes := make([]*outcome, len(items))
	for _, stage := range module.Stages(work) {
		ofStage := run(ctx, lists.Map(stage, func(i int) *Item { return items[i] }))
		for i, o := range ofStage {
			outcomes[stage[i]] = o
		}
		if slices.ContainsFunc(ofStage, func(o *outcome) bool { return o == nil || !s.n.allowsMoreItemsAfter(o) }) {
			break
		}
	}
	return outcomes
}

// runItemsInOrder returns the outcome of each item, or nil for one that was not begun.
func (s assignment) runItemsInOrder(ctx context.Context, items []*Item) []*outcome {
	outcomes := make([]*outcome, len(items))
	for i, item := range items {
		outcomes[i] = s.runItemToOutcome(ctx, item)
		if !s.n.allowsMoreItemsAfter(outcomes[i]) {
			break
		}
	}
	return outcomes
}

// runItemToOutcome runs one item, and stores its failure for a resume.
func (s assignment) runItemToOutcome(ctx context.Context, item *Item) *outcome {
	o := &outcome{status: event.Skipped, result: HostResult{Status: event.Skipped}}
	runItem := func() error { return s.performItem(ctx, item, o) }
	o.err = s.r.runItemIfViable(s.n, s.subject, item, runItem) // It is not viable if its plan or a dependency has failed.
	if o.err != nil {
		o.result.Status = statusOf(o.err)
	}
	s.r.updateStoredFailure(s.n, s.subject, item, o)
	return o
}

// allowsMoreItemsAfter reports whether an item has succeeded, or the task is declared to continue past its failure.
func (n *node) allowsMoreItemsAfter(o *outcome) bool { return o.err == nil || n.continuesAfter(o.err) }

// joinItems combines the outcomes of the items into the outcome of the task. An item that was not begun has a nil outcome.
//
// If the task can have several failed items, its error lists them with their keys, as in "a: timeout" and "c: not found".
// Otherwise, or if no item counts as failed, it is the last error of any item.
func (s assignment) joinItems(items []*Item, outcomes []*outcome) *outcome {
	joined := &outcome{status: event.Skipped}
	var plannedButNotBegun []made
	var failuresWithKeys []error
	var interruption error // It outranks tolerated failures, so that a resume runs the remaining items.
	results := make([]HostResult, len(outcomes))
	for i, ofItem := range outcomes {
		if ofItem == nil { // The changes that the plan has promised for the item are reported as not done.
			plannedButNotBegun = append(plannedButNotBegun, s.r.promised(s.n, s.subject, items[i])...)
			continue
		}
		results[i] = ofItem.result
		joined.status = worse(joined.status, ofItem.status)
		joined.done = append(joined.done, ofItem.done...)          // the changes that were made
		joined.notDone = append(joined.notDone, ofItem.notDone...) // and those that were not
		joined.calls = append(joined.calls, ofItem.calls...)
		joined.err = cmp.Or(ofItem.err, joined.err)
		loopContinuesAfterFailure := (s.n.keepsGoing() || s.n.task.OnFailure == Ignore) && items[i] != nil
		severalMayFail := s.n.runsItemsInParallel() || loopContinuesAfterFailure
		if ofItem.err != nil && severalMayFail && isFailure(statusOf(ofItem.err)) {
			failuresWithKeys = append(failuresWithKeys, fmt.Errorf("%s: %w", items[i].Key, ofItem.err))
		}
		if loopContinuesAfterFailure && ofItem.result.Status == event.Cancelled {
			interruption = ofItem.err
		}
	}
	joined.notDone = append(joined.notDone, plannedButNotBegun...)
	joined.result = joinResults(items, results)
	joined.err = cmp.Or(interruption, errors.Join(failuresWithKeys...), joined.err)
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

// runItemsInParallel runs the items of a task. After a failure it starts no more items, but waits for the running ones.
// It returns the outcome of each item, or nil for one that was not started.
func (s assignment) runItemsInParallel(ctx context.Context, items []*Item) []*outcome {
	outcomes := make([]*outcome, len(items))
	queue := s.newItemQueue(items)
	ended := make(chan endedParallelItem, len(items))
	runItem := func(i int) {
		item := endedParallelItem{index: i}
		defer func() { ended <- item }() // also after a panic
		outcomes[i] = s.runItemToOutcome(ctx, items[i])
		item.ok = s.n.allowsMoreItemsAfter(outcomes[i])
	}
	var work conc.WaitGroup
	defer work.Wait()

	progress := event.Progress{Of: len(items)}
	running, limit := 0, min(maxParallelItems, s.r.e.cfg.Parallelism)
	for {
		s.r.e.tell(ctx, s.n.task.Path, s.subject, progress)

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
func (s assignment) newItemQueue(items []*Item) *slotPlan {
	queue := &slotPlan{held: map[string]int{}, entered: make([]bool, len(items)), open: make([]string, len(items))}
	for _, item := range items {
		approved := s.r.approved.of(s.n.task.Path, s.subject, item.Key)
		queue.slots = append(queue.slots, s.n.slotLimits(approved))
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
