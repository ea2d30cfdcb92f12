package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// In a rolling block, keep_going alone does not let a failed host continue. It has an effect in two cases only:
//
//  1. A later task of the block handles the failure. The failed task then counts as repaired, and the host continues.
//  2. All tasks of the block use keep_going. A failure then ends the block but not the run, which reports it at its end as a
//     setback. This does not apply to a block that uses keep_going for case 1: if its repair fails too, the run stops.

// markRepairedTasks marks the tasks of rolling blocks whose failure a later task of the block handles. Any other failure there
// ends the work on its host, and so does every failure in a block that takes nodes out of service.
func (b *book) markRepairedTasks() {
	for _, repair := range b.nodes {
		if repair.block == nil || len(repair.task.Handles) == 0 {
			continue
		}
		takesNodesOut := b.drainTaskOf(repair.block) != nil
		if takesNodesOut || repair.isDeselected() {
			continue
		}
		for _, path := range repair.task.Handles {
			if n := b.byPath(path); n != nil && n.block == repair.block && n.keepsGoing() {
				n.repaired = true
			}
		}
	}
}

// keepsGoingPast reports whether the run continues after a failure of the rolling block (case 2).
func (b *book) keepsGoingPast(block *Rolling) bool {
	stops := func(n *node) bool { return !n.keepsGoing() || n.repaired }
	return b.usesKeepGoing() && !slices.ContainsFunc(b.tasksForEachHost(block), stops)
}

// rollAndKeepGoing runs a rolling block whose tasks all use keep_going. A failure ends the block, but not the run. It
// reports whether the run continues.
func (r *run) rollAndKeepGoing(ctx context.Context, block *Rolling, onlyHosts []string) bool {
	ofBlock := func(s salvage.Setback) bool { return s.Task != "" && r.b.byPath(s.Task).block == block }
	if r.b.setbacks().Find(ofBlock) != nil { // Skip a block that has already failed in the plan.
		return true
	}
	if succeeded := r.rolling(ctx, block, onlyHosts); succeeded {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == nil || r.failure.postponed { // The block was stopped or postponed, which ends the run.
		return false
	}
	r.b.setbacks().Add(salvage.Setback{Subject: "rolling " + block.Name, Why: oneLineReason(nil, r.failure.Reason), Failed: true})
	r.failure = nil // The setback replaces the failure, which would end the run.
	return true
}
