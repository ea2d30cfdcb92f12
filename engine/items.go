package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/inventory"
)

// performItems runs the for_each items of a task for one host, the subject. The task acts on machines: that host, its delegate,
// or all hosts of a cluster-wide task. A task without for_each has one nil item. A failure that the task does not tolerate
// keeps further items from starting, but running items finish.
func (r *run) performItems(ctx context.Context, n *node, subject string, machines []inventory.Host, items []*Item) *outcome {
	var parts []*outcome
	if n.runsItemsInParallel() {
		parts = r.runItemsInParallel(ctx, n, subject, machines, items)
	} else {
		parts = r.runItemsInOrder(ctx, n, subject, machines, items)
	}
	joined := r.joinItems(n, subject, items, parts)
	// A resume may replay such a task's failure. The entry for the task as a whole tells it that all items have been recorded.
	if n.task.Items != nil && n.isInBlockOrIgnored() {
		var wholeTask *Item
		r.updateStoredFailure(n, subject, wholeTask, joined)
	}
	return joined
}

// runItemsInOrder returns the outcome of each item, or nil for one that was not begun.
func (r *run) runItemsInOrder(ctx context.Context, n *node, subject string, machines []inventory.Host, items []*Item) []*outcome {
	parts := make([]*outcome, len(items))
	for i, item := range items {
		parts[i] = r.runItemToOutcome(ctx, n, subject, machines, item)
		if !n.allowsMoreItemsAfter(parts[i]) {
			break
		}
	}
	return parts
}

// runItemToOutcome runs one item, and stores its failure for a resume.
func (r *run) runItemToOutcome(ctx context.Context, n *node, subject string, machines []inventory.Host, item *Item) *outcome {
	o := &outcome{status: event.Skipped, result: HostResult{Status: event.Skipped}}
	runItem := func() error { return r.item(ctx, n, subject, machines, item, o) }
	o.err = r.tryItem(n, subject, item, runItem)
	if o.err != nil {
		o.result.Status = statusOf(o.err)
	}
	r.updateStoredFailure(n, subject, item, o)
	return o
}

// allowsMoreItemsAfter reports whether an item has succeeded, or the task is declared to continue past its failure.
func (n *node) allowsMoreItemsAfter(o *outcome) bool { return o.err == nil || n.goesOnAfter(o.err) }

// joinItems sums up the outcomes of items; nil stands for one that was not begun.
func (r *run) joinItems(n *node, subject string, items []*Item, parts []*outcome) *outcome {
	o := &outcome{status: event.Skipped}
	var notStarted []made // the planned changes of the items that were not begun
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
		o.end(o.err) // This sets the status from the error.
	}
	return o
}
