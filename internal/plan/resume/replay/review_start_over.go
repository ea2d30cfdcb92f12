package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// When the resume of a Lua runbook makes a finished change again, the later work on the same machine must follow. For
// example, if a configuration file is written again, the restart after it runs again too. This file finds those
// followers among the recorded calls (r.recordedCalls), and records that they start over.

// arrangeStartOvers invalidates the record of each call that must start over, so that the resume makes the call again.
//
// actionFor decides from c.facts, which hold what is known about the call. In the example, the loop first invalidates the write,
// and sets the fact FollowsChange on the restart. When the loop reaches the restart, that fact makes it start over too.
func (r *reviewer) arrangeStartOvers() {
	before := len(r.decisions)
	for _, c := range r.recordedCalls {
		if r.actionFor(c) != resume.StartOver || c.startOverArranged {
			continue
		}
		c.startOverArranged = true
		r.addDecisions(c.amendment(Invalidated, ""))
		if !c.facts.FollowsChange && !c.facts.FromPlace { // only the original cause, such as the write, marks followers
			r.markFollowers(c)
		}
	}
	if len(r.decisions) > before {
		r.updatePrediction()
	}
}

// markFollowers sets FollowsChange on the reads and finished changes that come after c on the same machine.
func (r *reviewer) markFollowers(c *pastCall) {
	if c.Kind != ChangeDone && !c.facts.AnswerChanged && !c.facts.WorkReverted {
		return // a read that is merely repeated does not affect later work
	}
	around := r.past.stepsAround(c.Scope)
	for _, later := range r.callsAfter(c) {
		step := r.past.stepAround(later.Scope)
		// A step that starts over because it has cleaned up after a failure leaves the other steps alone.
		independent := c.facts.CleanedUp && step != "" && !slices.Contains(around, step)
		isWork := r.isFinishedChange(later) || later.Kind == Read
		if isWork && !independent && r.shareMachine(c, later) {
			later.facts.FollowsChange = true
		}
	}
}
