package replay

import (
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A Lua runbook has failed, and before resuming it, the user edits a call that has already run. This file decides whether
// that call runs again:
//  1. A call that declares a state, such as a file's content, runs again.
//  2. A command has done its work already, so the user is asked.
//
// The journal finds a call by an address that depends on its arguments. If run("cp a b") becomes run("cp a c"), the call
// gets a new address. If only a source file was edited, such as a template, the address stays the same.

// reviewEdits applies the rules to all edited calls. dry is an execution of the edited script that has changed nothing.
func (r *reviewer) reviewEdits(dry *dryRun) {
	editedOrRemoved := lists.Filter(r.recordedCalls, r.wasEditedOrRemoved)
	addressAfterEdit := r.findEdits(dry) // has no entry for a removed call
	for _, c := range r.recordedCalls {
		if r.isFinishedChange(c) && r.hasEditedSources(c) {
			editedOrRemoved = append(editedOrRemoved, c)
			addressAfterEdit[c] = c.address()
			r.addDecisions(c.amendment(SourcesAtStop, r.sourceDigests[c.address().digest()])) // the next resume then sees no edit
		}
	}
	if len(addressAfterEdit) == 0 {
		return
	}
	for _, c := range editedOrRemoved {
		if newAddress, isEdited := addressAfterEdit[c]; isEdited {
			r.descriptions[c.address()] = r.descriptions[newAddress] // from now on, r.describe(c) gives the edited call
			isRepair := len(editedOrRemoved) == 1 && r.shareMachine(c, r.recordedCalls[len(r.recordedCalls)-1])
			r.noteEdit(c, isRepair)
			if r.actionFor(c) == resume.Skip && newAddress != c.address() {
				r.moveRecordTo(newAddress, c) // otherwise the call would look new, and would run against the user's choice
			}
		}
	}
	r.updatePrediction()
}

// hasEditedSources compares the digests of a task's source files at the stop and now. An unknown digest is "".
func (r *reviewer) hasEditedSources(c *pastCall) bool {
	before, now := r.log.valueOf(c.sourcesAtStop), r.sourceDigests[c.address().digest()]
	return before != "" && now != "" && !identity.Equal(before, now)
}

// noteEdit notes the facts about an edited call. A repair repeats no earlier work.
func (r *reviewer) noteEdit(c *pastCall, isRepair bool) {
	c.facts.Edited = true
	c.facts.Command = r.describe(c).IsCommand
	if userDecides := resume.Decide(c.facts, resume.NoChoice).Action == resume.Ask; userDecides && !isRepair {
		r.markPreparations(c)
	}
}

// markPreparations extends the question to the commands that the edited call may need. In "mount, copy, unmount", an
// edited copy needs the mount again. Any earlier command in the same step and on the same machine may be such a mount.
func (r *reviewer) markPreparations(edited *pastCall) {
	laterChanges := lists.Filter(r.callsAfter(edited), r.isFinishedChange)
	if !r.sharesMachineWithAny(edited, laterChanges) {
		return // nothing like the unmount has run
	}
	for _, c := range r.recordedCalls {
		isEarlierCommand := c.position < edited.position && r.isFinishedChange(c) && r.describe(c).IsCommand
		if isEarlierCommand && r.past.isInStepOf(edited.Scope, c.Scope) && r.shareMachine(c, edited) {
			c.facts.MayHavePrepared = true
		}
	}
}
