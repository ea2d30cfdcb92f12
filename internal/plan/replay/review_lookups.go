package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A Lua runbook has written a file, run a command, and failed. Before it is resumed, a review decides which of these calls
// run again. This file looks up facts about one such call, a pastCall, in two sources:
//
//   - The journal, r.past, has the call's position in time, and its scope: the step or parallel item that made it.
//   - A dry run executes the present script without changing anything. It supplies r.descriptions and r.predictedResume.
//
// A call's address identifies it in both sources.

// describe returns the call's function, arguments and machine, or the zero value if the script no longer makes the call.
func (r *reviewer) describe(c *pastCall) Description { return r.descriptions[c.address()] }

// isStillMade reports whether the present script makes the call with the recorded arguments.
func (r *reviewer) isStillMade(c *pastCall) bool {
	_, described := r.descriptions[c.address()]
	return described
}

// callsAfter lists the calls that followed c. If c is in an item of parallel(), it omits the calls of other items, which do
// not depend on c.
func (r *reviewer) callsAfter(c *pastCall) []*pastCall {
	const outsideParallel = ""
	ownItem := r.past.itemAround(c.Scope)
	return lists.Filter(r.recordedCalls, func(other *pastCall) bool {
		if other.position <= c.position {
			return false
		}
		if ownItem == outsideParallel {
			return true
		}
		otherItem := r.past.itemAround(other.Scope)
		return otherItem == outsideParallel || otherItem == ownItem
	})
}

// isFinishedChange reports whether a call has changed a machine or a server, and still counts as done. A call that the
// journal has invalidated must run again, unless its step is completed.
func (r *reviewer) isFinishedChange(c *pastCall) bool {
	countsAsDone := !c.invalidated || r.isInCompletedStep(c)
	return c.Kind == ChangeDone && !c.isNotification() && countsAsDone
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
	if c.On == "" && c.Kind != Read { // older records have no subjects
		return Anything
	}
	return c.On.machine()
}
