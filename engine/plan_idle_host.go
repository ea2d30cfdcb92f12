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
	isSupporting := n.block != nil && n.yields()
	if idleHost == nil || !isSupporting || p.wasLeftUndoneOn(n, s.name) {
		return p.planItem(ctx, n, s, item)
	}
	reason, reasonCode := idleHost.idle, idleHost.idleCode
	skipped := HostPlan{Host: s.name, Item: cmp.Or(item, &Item{}).Key, Skipped: reason, Code: reasonCode}
	skipped.result = new(p.b.past.resultOf(n, s.name)) // In a resumed run, the task keeps the result that it had.

	blockTasks, _ := p.b.partsOf(n.block)
	if returnsHostToService := n.spec.Serves && slices.Contains(blockTasks.after, n); returnsHostToService {
		planned := p.planItem(ctx, n, s, item)
		if planned.needsCleanUp() {
			return planned
		}
		// Remember what the skipped task would have changed, and whether that could be determined.
		skipped.spared, skipped.looked = allOf([]HostPlan{planned})
	}
	return skipped
}

// wasLeftUndoneOn reports whether an interrupted run has left a task undone, either within its work on the host or between
// that host and the next.
func (p *planner) wasLeftUndoneOn(n *node, host string) bool {
	return slices.Contains(p.unfinished[host], n) || p.b.owesBetween(p.e.earlierTerms(), n, host)
}
