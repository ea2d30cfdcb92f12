package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// In a rolling block, a failure normally ends the work on its host even with keep_going. There, keep_going has two effects:
//
//  1. If a later task of the block handles the failure, the failed task counts as repaired, and the host continues.
//  2. If all tasks of the block use keep_going and none is repaired, a failure ends the block but not the run. It is recorded
//     in book.ledger as a setback: a failure that the run reports at its end.

// markRepairedTasks marks the tasks of rolling blocks whose failure a later task of the block handles. Any other failure there
// ends the work on its host, and so does every failure in a block that takes nodes out of service.
func (b *book) markRepairedTasks() {
	for _, repair := range b.nodes {
		if repair.block == nil || len(repair.task.Handles) == 0 {
			continue
		}
		roller, _ := b.roller(repair.block)
		takesNodesOut, isExcluded := roller != nil, repair.left != ""
		if takesNodesOut || isExcluded {
			continue
		}
		for _, path := range repair.task.Handles {
			if n := b.byPath(path); n != nil && n.block == repair.block && n.keepsGoing() {
				n.repaired = true
			}
		}
	}
}

// keepsGoingPast reports whether the run continues after a failure of the rolling block (rule 2).
func (b *book) keepsGoingPast(block *Rolling) bool {
	stops := func(n *node) bool { return !n.keepsGoing() || n.repaired }
	return b.ledger != nil && !slices.ContainsFunc(b.under(&Parallel{Steps: block.Steps}), stops)
}

// rollAndKeepGoing runs a rolling block whose tasks all use keep_going. A failure ends the block, but not the run. It
// reports whether the run continues.
func (r *run) rollAndKeepGoing(ctx context.Context, block *Rolling, only []string) bool {
	ofBlock := func(s salvage.Setback) bool { return s.Task != "" && r.b.byPath(s.Task).block == block }
	if r.b.ledger.Find(ofBlock) != nil { // Skip a block that has already failed in the plan.
		return true
	}
	if succeeded := r.rolling(ctx, block, only); succeeded {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure == nil || r.failure.postponed { // The block was stopped or postponed, which ends the run.
		return false
	}
	r.b.ledger.Add(salvage.Setback{Subject: "rolling " + block.Name, Why: oneLineReason(nil, r.failure.Reason), Failed: true})
	r.failure = nil // The setback replaces the failure, which would end the run.
	return true
}
