package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
)

// The body, rescue and always sections of a block work like try, catch and finally. This file steers each host through them
// during a run:
//
//  1. After a task (node), recordBlockFailures adds its failures to run.failures.
//  2. A failed host normally leaves the run at once. staysForBlock keeps it until the end of the block.
//  3. Before each later task, skipInBlock decides from the failures whether the host skips that task.
//
// An outcome is how a task has ended on one host. A task's enclosingBlocks are all blocks around it. Its handlingBlocks
// receive its failure: they are the same, except that they end at a rolling block or built-in runbook.

// recordBlockFailures marks the outcomes whose failure is ignored or rescued, and records the failures that determine
// which later tasks of the block run.
func (r *run) recordBlockFailures(n *node, byHost map[string]*outcome) {
	if !n.isInBlockOrIgnored() {
		return
	}
	shared := n.clusterWideFailure(byHost)
	for host, o := range byHost {
		cause := o
		if shared != nil && o.err == nil {
			cause = shared
		}
		if !isFailure(cause.status) {
			continue
		}
		if cause.status != event.Unreachable && n.handlesError(cause.err) {
			o.handled = n.handledStatus() // event.Ignored or event.Rescued
		}
		// In a partial failure, only changes on which nothing depends have failed, so the host need not skip anything.
		isUnhandled := o.handled == ""
		continuesAfterPartial := isUnhandled && !n.isInRollingBlock() && isPartial(cause.err)
		if o.handled != event.Ignored && !continuesAfterPartial {
			r.failures.add(blockFailure{node: n, host: host, status: cause.status, rescued: o.handled == event.Rescued})
		}
	}
}

// clusterWideFailure returns the failure of a task that runs once for the whole cluster, or nil. It counts for all hosts.
func (n *node) clusterWideFailure(byHost map[string]*outcome) *outcome {
	for _, o := range byHost {
		if n.isClusterWide() && isFailure(o.status) && o.status != event.Unreachable {
			return o
		}
	}
	return nil
}

// staysForBlock reports whether a host that has failed in the task failedIn still runs task n, in order to finish the
// block that contains both tasks.
func (r *run) staysForBlock(n *node, host, failedIn string) bool {
	if !n.isInBlock() {
		return false
	}
	failed := r.b.byPath(failedIn)
	if failed == nil || !n.mustFinishBlockAfter(failed) {
		return false
	}
	o := r.records[failed.index].outcomeOf(host)
	return o != nil && o.status != event.Unreachable
}

// mustFinishBlockAfter reports whether a host that has failed in an earlier task still has to finish n's outermost block.
func (n *node) mustFinishBlockAfter(earlier *node) bool {
	block := n.handlingBlocks.Outermost()
	containsEarlier := slices.ContainsFunc(earlier.enclosingBlocks, func(f flow.Frame) bool { return f.Block == block })
	if !containsEarlier { // The host starts no new block, but finishes one that runs in a parallel branch.
		runsInParallel := !n.comesAfter(earlier)
		return block != nil && runsInParallel
	}
	// After a failure in a rolling block or built-in runbook within the block, only the cleanup remains.
	blockReceivesFailure := earlier.handlingBlocks.Outermost() == block
	return blockReceivesFailure || n.cleansUpAfter(earlier)
}

// outcomeOf returns how the record's task has ended on a host, or nil if it has not.
func (rec *record) outcomeOf(host string) *outcome {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.outcomes[host]
}

// skipInBlock is the outcome of a task that its block skips on a host; nil if the task runs.
func (r *run) skipInBlock(n *node, host string) *outcome {
	verdict := r.failures.decide(n, host)
	if verdict == flow.Runs {
		return nil
	}
	// A bypassed task is skipped because of a failure, unlike a rescue task that is not needed.
	o := &outcome{status: event.Skipped, result: HostResult{Status: event.Skipped}, bypassed: verdict == flow.Bypassed}
	// If the host has left the run, the summary lists its planned changes as not done.
	_, hasLeftRun := r.droppedAt(host)
	if hasLeftRun && o.bypassed && !n.isRescueTask() {
		items, _ := n.fixedItems()
		for _, item := range items {
			plannedChanges := r.promised(n, host, item)
			o.notDone = append(o.notDone, plannedChanges...)
		}
	}
	return o
}

// skipsEverywhere reports whether the block skips a task on all hosts. The task's hosts expression need not be valid
// then.
func (r *run) skipsEverywhere(n *node) bool {
	runs := func(host string) bool { return r.failures.decide(n, host) == flow.Runs }
	return n.isInBlock() && !slices.ContainsFunc(r.b.hosts, runs)
}
