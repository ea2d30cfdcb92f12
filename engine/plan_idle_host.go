package engine

import (
	"cmp"
	"context"
	"slices"
)

// A host is idle if a rolling block has no work for it, such as a node that is already upgraded. The block's supporting tasks
// (the drain, the hooks and the return to service) are then skipped too. There are two exceptions:
//
//  1. An interrupted run has left the task undone.
//  2. The task returns the host to service, and finds something that an earlier run has left to clean up.

// planItemUnlessIdle plans one item of task n for the host s, or skips the item by the rule above.
func (p *planner) planItemUnlessIdle(ctx context.Context, n *node, s *subject, item *Item) HostPlan {
	whyIdle := p.idle[s.name] // It has the reason as a text and as a code, and is nil if the host has work.
	isNeedless := whyIdle != nil && n.isInRollingBlock() && n.isSupportingTask()
	if !isNeedless || p.wasLeftUndoneOn(n, s.name) { // Exception 1.
		return p.planItem(ctx, n, s, item)
	}
	skipped := HostPlan{Host: s.name, Item: cmp.Or(item, &Item{}).Key, Skipped: whyIdle.idle, Code: whyIdle.idleCode}
	skipped.result = new(p.b.past.resultOf(n, s.name)) // In a resumed run, the task keeps the result that it had.

	blockTasks, _ := p.b.partsOf(n.block)
	if !slices.Contains(blockTasks.returnToService(), n) {
		return skipped
	}
	planned := p.planItem(ctx, n, s, item)
	if planned.needsCleanUp() { // Exception 2.
		return planned
	}
	// The task stays skipped, but its plan tells the run which pending undos are no longer needed. So keep the changes that
	// it would have made (spared), and whether it could be planned at all (looked).
	skipped.spared, skipped.looked = allOf([]HostPlan{planned})
	return skipped
}

// wasLeftUndoneOn reports whether an interrupted run has left a task undone, either within its work on the host or between
// that host and the next.
func (p *planner) wasLeftUndoneOn(n *node, host string) bool {
	return slices.Contains(p.unfinished[host], n) || p.b.owesBetween(p.e.earlierTerms(), n, host)
}
