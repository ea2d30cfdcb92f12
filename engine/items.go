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
