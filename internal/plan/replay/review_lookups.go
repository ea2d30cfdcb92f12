package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Before a Lua runbook is resumed, a review decides which of its recorded calls run again. This file has the questions
// about a call that all parts of the review share. r.predictedResume is an execution of the script that changes nothing.

// describe returns the call's function, arguments and machine, or the zero value if the script no longer makes the call.
func (r *reviewer) describe(c *pastCall) Description { return r.descriptions[c.address()] }

// isStillMade reports whether the present script makes the call with the recorded arguments.
func (r *reviewer) isStillMade(c *pastCall) bool {
	_, described := r.descriptions[c.address()]
	return described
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
// description, and the subject in its journal entry is used.
func (r *reviewer) machineOf(c *pastCall) Subject {
	if d, known := r.descriptions[c.address()]; known {
		return d.Machine
	}
	if c.Subject == "" && c.Kind != Read { // older records have no subjects
		return Anything
	}
	return c.Subject.machine()
}
