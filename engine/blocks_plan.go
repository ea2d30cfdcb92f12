package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
)

// The body, rescue and always sections of a block work like try, catch and finally. This file predicts whether a task (node)
// of a block runs on a host. Take a block X with the tasks A and B in its body, and R in its rescue section:
//
//	A is certain to fail   B is skipped: the failure "bypasses" it.
//	A may fail             B is planned "unless block X has failed", and R "if block X fails".
//	nothing can fail       R is skipped.
//
// p.failures has the certain and the possible failures of the tasks that are planned so far. n.handlingBlocks lists the
// blocks around a task, each with the section that contains the task.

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
func (p *planner) withRescueCondition(n *node, c *call) *call {
	block := n.handlingBlocks.RescueOf()
	isRescueTask := block != nil
	isSkippedAnyway := c.skip != ""
	if !isRescueTask || isSkippedAnyway {
		return c
	}
	// Some plans, such as a drift check, do not guess the changes of a task whose condition is unknown. They treat a rescue task
	// as an ordinary task if its block is certain to fail.
	if !p.showsLikelyChanges() && p.failures.certain.decide(n, c.host) == flow.Runs {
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
