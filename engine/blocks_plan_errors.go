package engine

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// An error in planning a task (node) normally blocks the whole plan. That would be wrong if the runbook expects the failure:
// the task ignores failures, or its block has a rescue section. This file turns such an error into a deferred plan, which
// leaves the task to the run. If the run is certain to fail in the same way, later tasks are planned with the failed result.
//
// A resume "replays" a failure by restoring it from the journal, without executing the task again.

// blockPrediction is the part of a HostPlan that is about blocks and ignored failures.
type blockPrediction struct {
	// cause is the error behind HostPlan.Error. failedOutputs are the outputs that the task produced when it failed.
	cause         error
	failedOutputs cty.Value
	// failureDeferred means that planning the task failed, but that this does not block the plan. handled means that the
	// runbook ignores or rescues the failure.
	failureDeferred, handled bool
	// isUnneededRescue marks the plan of a rescue task whose block is not expected to fail. One such plan stands for all for_each items.
	isUnneededRescue bool
	// skippedByBlock says that the block skips the task on this host.
	skippedByBlock bool
}

// failsForCertain reports whether the plan expects the run to meet the same failure. Only then does it have a result.
func (h HostPlan) failsForCertain() bool { return h.failureDeferred && h.result != nil }

// deferToleratedFailure defers the task if its plan has an error that must not block the run.
func (p *planner) deferToleratedFailure(n *node, hp *HostPlan) {
	replaysInBlock := hp.replaysFailure && n.isInBlock() // The run must start, so that the rest of the block can clean up.
	if hp.hasError() && (p.leavesFailureToRun(n, hp.Host, hp.cause) || replaysInBlock) {
		p.deferFailure(n, hp)
	}
	hp.cause = nil // Only deferFailure needs these two fields.
	hp.failedOutputs = cty.NilVal
}

// leavesFailureToRun reports whether the plan stays valid despite a task's error. That is the case if the runbook
// handles the error, or if a resume is in the middle of the task's block and must finish it.
func (p *planner) leavesFailureToRun(n *node, host string, err error) bool {
	if err == nil || !n.isInBlockOrIgnored() {
		return false
	}
	return n.handlesError(err) || (statusOf(err) != event.Unreachable && p.b.past.hasBlockChangedHost(n, host))
}

// deferFailure turns a failed plan into one that leaves the task to the run.
func (p *planner) deferFailure(n *node, hp *HostPlan) {
	hp.failureDeferred = true
	hp.handled = n.handlesError(hp.cause)
	// A failure gets a result only if it is certain (see failsForCertain). A replayed failure already has one.
	mayPassInRun := p.mayPassInRun(n, hp)
	if !hp.replaysFailure && !mayPassInRun {
		hp.result = &HostResult{Status: hp.status(), Failed: true, Error: hp.Error, Outputs: hp.failedOutputs}
	}
	text := "the task currently fails"
	why := oneLineReason(hp.Refused, hp.Error)
	if hp.replaysFailure {
		text = "the task failed earlier in this run"
		why = oneLineReason(nil, hp.result.Error)
	}
	if hp.handled {
		text += fmt.Sprintf(", and the failure is %s", n.handledStatus())
	}
	if p.e.cfg.Compare && n.performsAction() { // A drift comparison has no run to which it could defer a command.
		hp.Skipped = text
	} else {
		hp.Deferred = text + ": " + why
	}
	hp.Error = ""
	hp.Refused = nil
	hp.args = nil // They are kept only for a plan with an error.
}

// mayPassInRun reports whether a task that fails now may find another state, or get other arguments, in the run.
func (p *planner) mayPassInRun(n *node, hp *HostPlan) bool {
	othersMayGoFirst := n.isInRollingBlock() || n.branches != nil // other hosts, or other parallel branches
	if othersMayGoFirst && !p.onlyLooksForWork() {                // Whether a host has work depends only on its present state.
		return true
	}
	if hp.guessed { // The task's condition, hosts, items or arguments are not known yet.
		return true
	}
	earlierChange := p.changed.Affecting(hp.whatItReads, p.comesBefore(n, hp.Host))
	return earlierChange != nil
}
