package engine

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// An error in planning a task (node) normally blocks the whole plan, so that the run does not start. But suppose that the task
// reads a missing file, and its block has a rescue section that creates the file. The runbook expects this failure, and the run
// must start. This file therefore replaces such an error with a note, and defers the task to the run.
//
// A resume tolerates one more kind of error: one in a block that the run has already begun, because the rest of that block must
// still clean up. The error may be new, or "replayed", which means restored from the journal without running the task again.

// blockPrediction is the part of a HostPlan that is about blocks and ignored failures.
type blockPrediction struct {
	cause           error     // the error behind HostPlan.Error
	failedOutputs   cty.Value // the outputs that the task produced when it failed
	failureDeferred bool      // Planning the task has failed, but that does not block the plan.
	handled         bool      // The runbook ignores or rescues that failure.

	isUnneededRescue bool // This is a rescue task whose block is not expected to fail. One plan stands for all its items.
	skippedByBlock   bool // The block skips the task on this host.
}

// deferToleratedFailure defers the task if its plan has an error that must not block the run.
func (p *planner) deferToleratedFailure(n *node, hp *HostPlan) {
	isReplayedInBlock := hp.replaysFailure && n.isInBlock()
	if hp.hasError() && (p.leavesFailureToRun(n, hp.Host, hp.cause) || isReplayedInBlock) {
		hp.failureDeferred = true
		hp.handled = n.handlesError(hp.cause)
		p.predictFailedResult(n, hp)
		p.replaceErrorWithNote(n, hp)
	}
	hp.cause, hp.failedOutputs = nil, cty.NilVal // They are not needed after this point.
}

// leavesFailureToRun reports whether the runbook handles a task's error, or a resume must finish the task's block despite it.
func (p *planner) leavesFailureToRun(n *node, host string, err error) bool {
	if err == nil || !n.isInBlockOrIgnored() {
		return false
	}
	if n.handlesError(err) {
		return true
	}
	// A block that has changed the host before the resume must clean up, which it can only do on a reachable host.
	return statusOf(err) != event.Unreachable && p.b.past.hasBlockChangedHost(n, host)
}

// predictFailedResult gives the plan a failed result if the task is certain to fail in the run too. Later tasks are then
// planned with that result. A replayed failure already has its result.
func (p *planner) predictFailedResult(n *node, hp *HostPlan) {
	if !p.mayPassInRun(n, hp) && !hp.replaysFailure {
		hp.result = &HostResult{Status: hp.status(), Failed: true, Error: hp.Error, Outputs: hp.failedOutputs}
	}
}

// failsForCertain reports whether a deferred failure will also occur in the run. Only such a failure has a predicted result.
func (h HostPlan) failsForCertain() bool { return h.failureDeferred && h.result != nil }

// mayPassInRun reports whether a task that fails now may find another state, or get other arguments, in the run.
func (p *planner) mayPassInRun(n *node, hp *HostPlan) bool {
	// In a rolling or parallel block, the work on other hosts or branches may come first and remove the cause.
	// A plan that only looks for work ignores this: its question is whether the host has anything to do now.
	othersMayGoFirst := n.isInRollingBlock() || n.branches != nil
	if othersMayGoFirst && !p.onlyLooksForWork() {
		return true
	}
	if hp.guessed { // The task's condition, hosts, items or arguments are not known yet.
		return true
	}
	earlierChange := p.changed.Affecting(hp.whatItReads, p.comesBefore(n, hp.Host))
	return earlierChange != nil
}

func (p *planner) replaceErrorWithNote(n *node, hp *HostPlan) {
	note, reason := describeToleratedFailure(n, hp)
	if p.isDriftCheck() && n.performsAction() {
		hp.Skipped = note // No run follows to which a command could be deferred.
	} else {
		hp.Deferred = note + ": " + reason
	}
	hp.Error = ""
	hp.Refused = nil
	hp.args = nil // The arguments are kept only in a plan with an error.
}

func describeToleratedFailure(n *node, hp *HostPlan) (note, reason string) {
	note, reason = "the task currently fails", oneLineReason(hp.Refused, hp.Error)
	if hp.replaysFailure {
		note, reason = "the task failed earlier in this run", oneLineReason(nil, hp.result.Error)
	}
	if hp.handled {
		note += fmt.Sprintf(", and the failure is %s", n.handledStatus())
	}
	return note, reason
}
