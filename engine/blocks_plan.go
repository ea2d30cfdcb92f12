package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/internal/flow"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
)

// This file predicts whether a task of a block runs on a host. Take a block X with the tasks A and B in its body, and R in its
// rescue section:
//
//	A is certain to fail   B is skipped: the failure "bypasses" it.
//	A may fail             B is planned "unless block X has failed", and R "if block X fails".
//	nothing can fail       R is skipped.
//
// An error in planning normally blocks the run. But a runbook may expect it, as when the rescue section creates a missing file.
// Such an error becomes a note and a certain failure, and the task is deferred. A resume also tolerates a new or replayed error
// in a block that the run has begun, because the rest of that block must still clean up.

// planSkipInBlock returns the plan of a task that its block skips on a host, or nil if the task may run.
func (p *planner) planSkipInBlock(n *node, host string) []HostPlan {
	if !n.isInBlock() {
		return nil
	}
	hp := HostPlan{Host: host}
	switch {
	case p.failures.certain.decide(n, host) == flow.Bypassed:
		hp.Skipped = "an earlier task of its block fails"
	case p.isRescueWithoutFailure(n, host):
		hp.Skipped = "no task fails, so \"rescue\" tasks are not needed"
		hp.Condition = rescueCondition(n.handlingBlocks.RescueOf())
		hp.isUnneededRescue = true
	default:
		return nil
	}
	hp.skippedByBlock = true
	hp.result = &HostResult{Status: event.Skipped}
	return []HostPlan{hp}
}

// isRescueWithoutFailure reports whether a task is in a rescue section that no possible failure leads to.
func (p *planner) isRescueWithoutFailure(n *node, host string) bool {
	return !flow.IsNeeded(n.handlingBlocks, p.failures.possible.failuresBefore(n, host))
}

func isSkippedByBlock(plans []HostPlan) bool {
	return slices.ContainsFunc(plans, func(h HostPlan) bool { return h.skippedByBlock })
}

// withRescueCondition marks the condition of a rescue task as unknown, because only the run shows whether the block
// fails. Other calls are returned unchanged.
func (p *planner) withRescueCondition(n *node, c *call, hasRun bool) *call {
	block := n.handlingBlocks.RescueOf()
	isRescueTask := block != nil
	isSkippedAnyway := c.skip != ""
	if !isRescueTask || isSkippedAnyway {
		return c
	}
	// Some plans, such as a drift check, do not guess the changes of a task whose condition is unknown. They treat a rescue task
	// as an ordinary task if its block is certain to fail. So does a resume, if the task has run before it.
	if (hasRun || !p.showsLikelyChanges()) && p.failures.certain.decide(n, c.host) == flow.Runs {
		return c
	}
	return &call{host: c.host, item: c.item, facts: c.facts, unknown: "it runs " + rescueCondition(block), unknownCondition: true}
}

func rescueCondition(block *flow.Block) string { return "if block " + block.Name + " fails" }

// adjustPlanForBlock completes the plan of a task that may run. The plan becomes conditional if a possible failure would
// bypass the task.
func (p *planner) adjustPlanForBlock(n *node, hp *HostPlan) {
	p.deferToleratedFailure(n, hp) // An error that is ignored or rescued must not block the whole plan.
	if hp.Skipped != "" || hp.Error != "" {
		return
	}
	for _, failure := range p.failures.possible.failuresBefore(n, hp.Host) {
		if failure.Bypasses(n.handlingBlocks) {
			// A failure travels outwards until a block rescues it, or until it has left all blocks.
			lastBlockReached := cmp.Or(failure.Rescuer, failure.Place.Outermost())
			hp.markUnlessBlockFails(lastBlockReached)
			return
		}
	}
}

func (h *HostPlan) markUnlessBlockFails(block *flow.Block) {
	if len(h.Changes) > 0 {
		h.Condition = cmp.Or(h.Condition, "unless block "+block.Name+" has failed")
	}
	// Later tasks rely on h.result. This task may be skipped, so its result is kept only as a guess.
	if isCertain := h.result != nil && !h.result.Forecast; isCertain {
		h.resultInCurrentState = h.result
		h.result = nil
	}
}

// plannedFailures holds these notes. Every certain failure is also listed as possible.
type plannedFailures struct{ certain, possible blockFailures }

func (f *plannedFailures) addCertain(failure blockFailure) {
	f.certain.add(failure)
	f.possible.add(failure)
}

// noteBlockFailures makes the notes for task n, given its hosts and its plans for them.
func (p *planner) noteBlockFailures(n *node, hosts []string, plans []HostPlan) {
	if !n.isInBlock() || n.task.OnFailure == Ignore { // An ignored failure counts as a success.
		return
	}
	for _, plan := range plans {
		affectedHosts := []string{plan.Host}
		if n.hasOneResultForAllHosts() && !plan.Unreachable { // For example, a run_once task fails for all of its hosts.
			affectedHosts = hosts
		}
		for _, host := range affectedHosts {
			p.noteBlockFailureOn(n, host, plan)
		}
	}
}

// noteUnknownHosts handles a task whose hosts only the run knows. It may have work on any host, so it is treated as if its
// plan were deferred to the run on each of them.
func (p *planner) noteUnknownHosts(n *node) {
	// Deferred holds a reason. Any text will do, because these plans are never shown.
	deferred := lists.Map(p.b.hosts, func(host string) HostPlan { return HostPlan{Host: host, Deferred: noHosts} })
	p.noteBlockFailures(n, p.b.hosts, deferred)
}

func (p *planner) noteBlockFailureOn(n *node, host string, plan HostPlan) {
	runContinues := n.task.OnFailure == Continue || n.task.OnFailure == KeepGoing
	hasRescue := n.handlingBlocks.Rescuer() != nil
	rescueCatchesError := plan.handled

	switch {
	// The error was removed from the plan, and will occur in the run.
	case plan.failsForCertain():
		p.failures.addCertain(blockFailure{node: n, host: host, rescued: rescueCatchesError})
		if !rescueCatchesError {
			p.dropHostAfterBlock(n, host)
		}
	// The error stays in the plan. Whether the host leaves the run is decided as for a task outside blocks.
	case plan.hasError() && runContinues:
		p.failures.addCertain(blockFailure{node: n, host: host, rescued: rescueCatchesError})
	// There is no error yet. Assume one that the rescue section catches, if there is such a section.
	case p.hasWorkThatMayFail(plan) && (hasRescue || runContinues):
		p.failures.possible.add(blockFailure{node: n, host: host, rescued: true})
	}
}

func (p *planner) hasWorkThatMayFail(h HostPlan) bool {
	mayHaveWork := len(h.Changes) > 0 || h.isDeferred() || h.isConditional()
	return mayHaveWork && !h.skippedByBlock && !p.e.cfg.Compare // A drift comparison performs no work.
}

// dropHostAfterBlock notes that a host leaves the run because task n fails on it. p.dropped keeps the first such task of each host.
func (p *planner) dropHostAfterBlock(n *node, host string) {
	hostStays := n.task.OnFailure == KeepGoing
	if !hostStays && !n.isInRollingBlock() { // A rolling block handles its failed hosts itself.
		p.dropped[host] = cmp.Or(p.dropped[host], n.task.Path)
	}
}

// droppedByTask returns the path of the failed task that keeps a host from running the later task n, or "" if there is none.
func (p *planner) droppedByTask(n *node, host string) string {
	failedTask := p.dropped[host]
	if failedTask == "" {
		return ""
	}
	// Before the host leaves, it finishes the block in which it has failed, for example by running the always section.
	finishesFailedBlock := n.isInBlock() && n.mustFinishBlockAfter(p.b.byPath(failedTask))
	if finishesFailedBlock && !p.unreachable(host) {
		return ""
	}
	return failedTask
}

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
