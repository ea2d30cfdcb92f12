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
	// maxParallelItems bounds the items of one task that are under way, besides Config.Parallelism.
	maxParallelItems = 16
	// queuedItems is how many more items are begun than a slot holds, so that it is never idle while they read or start.
	queuedItems = 3
)

// runsItemsInParallel reports whether the task's items run beside each other. Hooks and checks stand around one item at a time.
func (n *node) runsItemsInParallel() bool {
	return n.spec.ItemsAtOnce && n.task.Items != nil && len(n.task.hooks()) == 0
}

// performItems performs the items of a task for one subject. After a failure none is begun, and those under way go on to their end.
// The outcome has the order of the items, whichever ended first.
func (r *run) performItems(ctx context.Context, n *node, subject string, on []inventory.Host, items []*Item) *outcome {
	parts := make([]*outcome, len(items))
	do := func(i int) bool {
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
		for i := 0; i < len(items) && do(i); {
			i++
		}
	}
	joined := r.joinItems(n, subject, items, parts)
	if n.task.Items != nil && n.isInBlockOrIgnored() { // it tells a resume that the records of the items are complete
		r.saveFailure(n, subject, nil, joined)
	}
	return joined
}

// runItemsInParallel calls do for items until one fails. An item that would only queue for a slot lets others overtake it.
func (r *run) runItemsInParallel(ctx context.Context, n *node, subject string, items []*Item, do func(i int) bool) {
	w := &slotPlan{held: map[string]int{}, entered: make([]bool, len(items))}
	for _, item := range items {
		w.slots = append(w.slots, n.slotLimits(r.approved.of(n.task.Path, subject, item.Key)))
	}
	type result struct {
		i  int
		ok bool
	}
	ended := make(chan result, len(items))
	var work conc.WaitGroup
	defer work.Wait()
	progress := event.Progress{Of: len(items)}
	for under, failed := 0, false; ; under-- {
		r.e.tell(ctx, n.task.Path, subject, progress)
		for ; !failed && under < min(maxParallelItems, r.e.cfg.Parallelism); under++ {
			i := w.enter()
			if i < 0 {
				break
			}
			work.Go(func() {
				one := result{i: i}
				defer func() { ended <- one }() // also after a panic
				one.ok = do(i)
			})
		}
		if under == 0 {
			return
		}
		one := <-ended
		w.leave(one.i)
		if one.ok {
			progress.Done++
		} else {
			progress.Failed, failed = progress.Failed+1, true
		}
	}
}

// slotLimits says how many items may be under way for each slot that the approved changes of one need. With a timeout
// none queues, since the wait would count against it. Nor does one for a disruptive change:
// it would follow one that has failed.
func (n *node) slotLimits(approved *HostPlan) map[string]int {
	if approved == nil {
		return nil
	}
	slots := map[string]int{}
	for _, c := range approved.Changes {
		for name, most := range c.Slots {
			if slots[name] = most; n.task.Timeout == 0 && c.Risk != module.RiskDisruptive {
				slots[name] += queuedItems
			}
		}
	}
	return slots
}

// joinItems sums up the outcomes of items; nil stands for one that was not begun.
func (r *run) joinItems(n *node, subject string, items []*Item, parts []*outcome) *outcome {
	o := &outcome{status: event.Skipped}
	var never []made
	var failures []error
	results := make([]HostResult, len(parts))
	for i, part := range parts {
		if part == nil {
			never = append(never, r.promised(n, subject, items[i])...)
			continue
		}
		o.status, results[i] = worse(o.status, part.status), part.result
		o.done, o.notDone = append(o.done, part.done...), append(o.notDone, part.notDone...)
		o.calls = append(o.calls, part.calls...)
		severalMayFail := n.runsItemsInParallel() || ((n.keepsGoing() || n.task.OnFailure == Ignore) && items[i] != nil)
		switch {
		case part.err == nil:
		case severalMayFail && isFailure(statusOf(part.err)):
			failures = append(failures, fmt.Errorf("%s: %w", items[i].Key, part.err))
		default:
			o.err = part.err
		}
	}
	o.notDone, o.result = append(o.notDone, never...), joinResults(items, results)
	if len(failures) > 0 {
		o.err = errors.Join(failures...)
	}
	if o.err != nil {
		o.end(o.err)
	}
	return o
}

// appendItemChanges adds what one item plans to what the next ones build on: all changes on a host, configuration, hooks,
// and all that items compete for, such as the memory of a node or the placement groups of a cluster.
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
