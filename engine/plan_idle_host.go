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

// planItemUnlessIdle plans an item, unless it is a supporting task on an idle host and neither exception applies.
func (p *planner) planItemUnlessIdle(ctx context.Context, n *node, s *subject, item *Item) HostPlan {
	idleHost := p.idle[s.name] // nil if the host has work
	if idleHost == nil || !n.isInRollingBlock() || !n.isSupportingTask() {
		return p.planItem(ctx, n, s, item)
	}
	if p.wasLeftUndoneOn(n, s.name) { // exception 1
		return p.planItem(ctx, n, s, item)
	}
	reason, reasonCode := idleHost.idle, idleHost.idleCode
	skipped := HostPlan{Host: s.name, Item: cmp.Or(item, &Item{}).Key, Skipped: reason, Code: reasonCode}
	skipped.result = new(p.b.past.resultOf(n, s.name)) // In a resumed run, the task keeps the result that it had.

	blockTasks, _ := p.b.partsOf(n.block)
	if slices.Contains(blockTasks.returnToService(), n) {
		planned := p.planItem(ctx, n, s, item)
		if planned.needsCleanUp() { // exception 2
			return planned
		}
		// From what the skipped task would have changed, the run can tell which pending undos are no longer needed.
		wouldChange, isKnown := allOf([]HostPlan{planned})
		skipped.spared, skipped.looked = wouldChange, isKnown
	}
	return skipped
}

// wasLeftUndoneOn reports whether an interrupted run has left a task undone, either within its work on the host or between
// that host and the next.
func (p *planner) wasLeftUndoneOn(n *node, host string) bool {
	if slices.Contains(p.unfinished[host], n) {
		return true
	}
	savedProgress := p.e.earlierTerms()
	isDueBetweenHosts := p.b.owesBetween(savedProgress, n, host)
	return isDueBetweenHosts
}
