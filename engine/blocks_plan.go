package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
)

// The body, rescue and always sections of a block work like try, catch and finally. This file predicts whether a task (node)
// of a block runs on a host. Its input is planner.failures: the certain and the possible failures of the earlier tasks.
//
//  1. A task that a certain failure bypasses is skipped (planSkipInBlock).
//  2. A rescue task is skipped if nothing in its block can fail (planSkipInBlock).
//  3. Any other rescue task gets the condition "if block X fails" (withRescueCondition).
//  4. A task that a possible failure bypasses gets the condition "unless block X has failed" (adjustPlanForBlock).
//
// node.place lists the blocks around a task. HostPlan.result is the result on which later tasks can rely, or nil.

// planSkipInBlock is the plan of a task that its block skips on a host; nil if the task may run.
func (p *planner) planSkipInBlock(n *node, host string) []HostPlan {
	if !n.isInBlock() {
		return nil
	}
	hp := HostPlan{Host: host}
	switch {
	case p.failures.certain.decide(n, host) == flow.Bypassed:
		hp.Skipped = "an earlier task of its block fails"
	case !flow.IsNeeded(n.handlingBlocks, p.failures.possible.failuresBefore(n, host)):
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

func isSkippedByBlock(plans []HostPlan) bool {
	return slices.ContainsFunc(plans, func(h HostPlan) bool { return h.skippedByBlock })
}

func rescueCondition(block *flow.Block) string { return "if block " + block.Name + " fails" }

// withRescueCondition marks the condition of a rescue task as unknown, because only the run shows whether the block
// fails. Other calls are returned unchanged.
func (p *planner) withRescueCondition(n *node, c *call) *call {
	block := n.handlingBlocks.RescueOf()
	isRescueTask := block != nil
	isSkippedAnyway := c.skip != ""
	if !isRescueTask || isSkippedAnyway {
		return c
	}
	// A plan without conditional changes treats a rescue task as an ordinary one if its block is certain to fail.
	if !p.showsLikelyChanges() && p.failures.certain.decide(n, c.host) == flow.Runs {
		return c
	}
	return &call{host: c.host, item: c.item, facts: c.facts, unknown: "it runs " + rescueCondition(block), unknownCondition: true}
}

// adjustPlanForBlock completes the plan of a task that may run. It first keeps an ignored or rescued error from blocking the
// plan, and then applies rule 4.
func (p *planner) adjustPlanForBlock(n *node, hp *HostPlan) {
	p.deferToleratedFailure(n, hp)
	if hp.Skipped != "" || hp.Error != "" {
		return
	}
	for _, failure := range p.failures.possible.failuresBefore(n, hp.Host) {
		if failure.Bypasses(n.handlingBlocks) {
			hp.markUnlessBlockFails(cmp.Or(failure.Rescuer, failure.Place.Outermost()))
			return
		}
	}
}

func (h *HostPlan) markUnlessBlockFails(block *flow.Block) {
	if len(h.Changes) > 0 {
		h.Condition = cmp.Or(h.Condition, "unless block "+block.Name+" has failed")
	}
	// The task may be skipped, so later tasks must not rely on its result. found keeps the result as a guess.
	if isCertain := h.result != nil && !h.result.Forecast; isCertain {
		h.resultInCurrentState = h.result
		h.result = nil
	}
}
