package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/inventory"
)

// A task (node) with for_each = ["a", "b", "c"] runs three times for each host. If "b" fails, "c" is not begun, unless the task
// tolerates the failure. Items that already run in parallel still finish. This file runs the items for one host, and joins
// their outcomes into the outcome of the task. A task without for_each has a single item, which is nil.
//
// subject is the host for which the task runs. machines are the hosts on which it acts: the subject, its delegate, or all
// hosts of a cluster-wide task.

// performItems runs the items and returns their joined outcome.
func (r *run) performItems(ctx context.Context, n *node, subject string, machines []inventory.Host, items []*Item) *outcome {
	var outcomes []*outcome
	if n.runsItemsInParallel() {
		outcomes = r.runItemsInParallel(ctx, n, subject, machines, items)
	} else {
		outcomes = r.runItemsInOrder(ctx, n, subject, machines, items)
	}
	joined := r.joinItems(n, subject, items, outcomes)
	// A resume may replay such a task's failure. The entry for the task as a whole tells it that all items have been recorded.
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
	o.err = r.runItemIfViable(n, subject, item, runItem) // This omits runItem if the item's plan or a dependency has failed.
	if o.err != nil {
		o.result.Status = statusOf(o.err)
	}
	r.updateStoredFailure(n, subject, item, o)
	return o
}

// allowsMoreItemsAfter reports whether an item has succeeded, or the task is declared to continue past its failure.
func (n *node) allowsMoreItemsAfter(o *outcome) bool { return o.err == nil || n.continuesAfter(o.err) }

// joinItems sums up the outcomes of items; nil stands for one that was not begun. If several items can fail, the
// task's error lists each failure with the key of its item. Without such failures, it is the last error of any item.
func (r *run) joinItems(n *node, subject string, items []*Item, outcomes []*outcome) *outcome {
	o := &outcome{status: event.Skipped}
	var plannedButNotBegun []made
	var failuresWithKeys []error
	results := make([]HostResult, len(outcomes))
	for i, part := range outcomes {
		if part == nil {
			plannedButNotBegun = append(plannedButNotBegun, r.promised(n, subject, items[i])...)
			continue
		}
		results[i] = part.result
		o.status = worse(o.status, part.status)
		o.done = append(o.done, part.done...)          // the changes that were made
		o.notDone = append(o.notDone, part.notDone...) // and those that were not
		o.calls = append(o.calls, part.calls...)
		o.err = cmp.Or(part.err, o.err)
		loopContinuesAfterFailure := (n.keepsGoing() || n.task.OnFailure == Ignore) && items[i] != nil
		severalMayFail := n.runsItemsInParallel() || loopContinuesAfterFailure
		if part.err != nil && severalMayFail && isFailure(statusOf(part.err)) {
			failuresWithKeys = append(failuresWithKeys, fmt.Errorf("%s: %w", items[i].Key, part.err))
		}
	}
	o.notDone = append(o.notDone, plannedButNotBegun...)
	o.result = joinResults(items, results)
	o.err = cmp.Or(errors.Join(failuresWithKeys...), o.err)
	if o.err != nil {
		o.end(o.err) // This sets the status from the error.
	}
	return o
}
