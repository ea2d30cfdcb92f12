package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// When the resume of a Lua runbook makes a finished change again, the later work on the same machine must follow. For
// example, if a configuration file is written again, the restart after it runs again too. This file finds those
// followers among the recorded calls (r.recordedCalls), and records that they start over.

// startOver adds a Redo entry for each call that resume.Decide starts over. Followers come later in r.recordedCalls, so the same
// loop reaches them after they were marked.
func (r *reviewer) startOver() {
	before := len(r.decisions)
	for _, c := range r.recordedCalls {
		if r.actionFor(c) != resume.StartOver || c.startsOver {
			continue
		}
		c.startsOver = true
		r.addDecisions(c.amendment(Invalidated, ""))
		if !r.facts[c].FollowsChange { // a follower has no followers of its own
			r.markFollowers(c)
		}
	}
	if len(r.decisions) > before {
		r.updatePrediction()
	}
}

// markFollowers marks the later work on the same machine as c, so that it starts over too.
func (r *reviewer) markFollowers(c *pastCall) {
	facts := r.facts[c]
	if c.Kind != ChangeDone && !facts.AnswerChanged && !facts.WorkReverted {
		return // a read that is merely repeated does not affect later work
	}
	around := r.past.stepsAround(c.Scope)
	for _, later := range r.callsAfter(c) {
		step := r.past.stepAround(later.Scope)
		// A step that starts over because it has cleaned up after a failure leaves the other steps alone.
		independent := facts.CleanedUp && step != "" && !slices.Contains(around, step)
		isWork := r.isFinishedChange(later) || later.Kind == Read
		if isWork && !independent && r.shareMachine(c, later) {
			r.factsOf(later).FollowsChange = true
		}
	}
}

// callsAfter lists the calls that followed c. It omits the other items of the same parallel, which do not depend on c.
func (r *reviewer) callsAfter(c *pastCall) []*pastCall {
	item := r.past.itemAround(c.Scope)
	return lists.Filter(r.recordedCalls, func(later *pastCall) bool {
		if later.position <= c.position {
			return false
		}
		if item == "" { // c is not in a parallel
			return true
		}
		other := r.past.itemAround(later.Scope)
		return other == "" || other == item
	})
}

// isFinishedChange reports whether a call has changed a machine or a server, and no earlier event has reverted it.
func (r *reviewer) isFinishedChange(c *pastCall) bool {
	holds := !c.invalidated || r.isInCompletedStep(c) // a completed step repeats none of its calls
	return c.Kind == ChangeDone && !c.isMessage() && holds
}

// isInCompletedStep reports whether the resume is predicted to reach the call inside a step that stays completed.
func (r *reviewer) isInCompletedStep(c *pastCall) bool {
	v := r.predictedResume.reached[c.address()]
	return v != nil && v.inCompletedStep
}

// sharesMachineWithAny reports whether c may work on the same machine as one of the others.
func (r *reviewer) sharesMachineWithAny(c *pastCall, others []*pastCall) bool {
	return slices.ContainsFunc(others, func(other *pastCall) bool { return r.shareMachine(c, other) })
}

// shareMachine tests both directions, because a change of a host may alter a guest, but not the reverse.
func (r *reviewer) shareMachine(a, b *pastCall) bool {
	return r.machineOf(a).mayAlter(r.machineOf(b)) || r.machineOf(b).mayAlter(r.machineOf(a))
}

// machineOf returns the host or guest that a call works on. If the script no longer makes the call, it has no
// description, and the subject in its journal entry (On) is used.
func (r *reviewer) machineOf(c *pastCall) Subject {
	if d, known := r.descriptions[c.address()]; known {
		return d.Machine
	}
	if c.Subject == "" && c.Kind != Read { // older records have no subjects
		return Anything
	}
	return c.Subject.machine()
}
