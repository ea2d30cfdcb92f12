package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// In a rolling block, a failed task (node) normally ends the work on its host, and then the run. keep_going changes that in one of
// two ways, which exclude each other:
//
//  1. The task has a repair: a later task of the block with, for example, "when = task.NAME.failed". Then keep_going only lets
//     the host reach that repair. A block that drains its hosts allows no repairs (markRepairedTasks).
//  2. All tasks of the block use keep_going, and case 1 applies to none. Then the block ends, but the run continues after it
//     (keepsGoingPast). The failure becomes a setback, which the run reports at its end (rollAndKeepGoing).

// markRepairedTasks sets node.repaired before anything runs. That field means "has a repair", and not that a repair has happened.
// Task.Handles has the paths of the tasks whose failure a task asks about.
func (b *book) markRepairedTasks() {
	for _, repair := range b.nodes {
		if repair.block == nil || len(repair.task.Handles) == 0 {
			continue
		}
		drainsHosts := b.drainTaskOf(repair.block) != nil
		if drainsHosts || repair.isDeselected() {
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

// rollAndKeepGoing runs a rolling block of case 2, and reports whether the run continues.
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
