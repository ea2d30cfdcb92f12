package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
)

// The body, rescue and always sections of a block work like try, catch and finally. Suppose that the body has the tasks "stop"
// and "convert", the always section has "start", and "stop" fails on one host:
//
//  1. recordBlockFailures adds the failure to run.failures.
//  2. A failed host normally runs no further task. staysForBlock keeps it until the end of the block.
//  3. skipInBlock makes the host skip "convert", and lets it run "start".
//
// The type node is a task, and an outcome is how a task has ended on one host.

// recordBlockFailures is called after each task, with its outcomes.
func (r *run) recordBlockFailures(n *node, byHost map[string]*outcome) {
	if !n.isInBlockOrIgnored() {
		return
	}
	clusterFailure := n.clusterWideFailure(byHost)
	for host, o := range byHost {
		switch {
		case clusterFailure != nil && o.err == nil:
			r.recordFailureOnHost(n, host, o, clusterFailure.status, clusterFailure.err)
		case isFailure(o.status):
			r.recordFailureOnHost(n, host, o, o.status, o.err)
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

// recordFailureOnHost notes in o whether the runbook ignores or rescues the failure. It adds the failure to r.failures, unless
// the host can simply continue with the next task.
func (r *run) recordFailureOnHost(n *node, host string, o *outcome, status event.Status, err error) {
	if status != event.Unreachable && n.handlesError(err) {
		o.handled = n.handledStatus() // event.Ignored or event.Rescued
	}
	if o.handled == event.Ignored {
		return
	}
	if isUnhandled := o.handled == ""; isUnhandled && !n.isInRollingBlock() && isPartial(err) {
		return // The task has made all of its changes, except for some on which nothing depends.
	}
	r.failures.add(blockFailure{node: n, host: host, status: status, rescued: o.handled == event.Rescued})
}

// staysForBlock reports whether a failed host still takes part in task n. failedIn is the path of the task that has failed.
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

// mustFinishBlockAfter reports whether task n is in a block that a host has to finish despite the failed task.
func (n *node) mustFinishBlockAfter(failed *node) bool {
	block := n.handlingBlocks.Outermost()
	failedInsideBlock := slices.ContainsFunc(failed.enclosingBlocks, func(f flow.Frame) bool { return f.Block == block })
	if !failedInsideBlock { // The host starts no new block, but finishes one that runs in a parallel branch.
		runsInParallel := !n.comesAfter(failed)
		return block != nil && runsInParallel
	}
	if blockHandlesFailure := failed.handlingBlocks.Outermost() == block; blockHandlesFailure {
		return true
	}
	// The block encloses the failed task, but a rolling block or built-in runbook in between handles the failure, as in
	// "block { rolling { failed } }". The host then stays only for the block's cleanup.
	return n.cleansUpAfter(failed)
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

// skipsEverywhere reports whether the block skips a task on all hosts. It is then no error if the expression that selects the
// task's hosts cannot be evaluated.
func (r *run) skipsEverywhere(n *node) bool {
	runs := func(host string) bool { return r.failures.decide(n, host) == flow.Runs }
	return n.isInBlock() && !slices.ContainsFunc(r.b.hosts, runs)
}
