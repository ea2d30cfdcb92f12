package replay

import (
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file handles the resume of a Lua runbook in which a change that has already run was edited: either its arguments
// in the script, or a source file such as a template. It notes facts, from which resume.Decide chooses:
//  1. An edited call that declares a state, such as a file, runs again.
//  2. An edited command runs again if it is clearly the repair: the only edit, on the machine where the run stopped.
//  3. Any other edited command may have done its work already, so the user is asked.
//
// A dry run executes the edited script without changes, and puts the details of its calls into r.descriptions. A call is
// identified by an address, which depends on the call's arguments. An edited call thus has an old and a new address.

// reviewEdits finds the edited changes, and notes the facts about each.
func (r *reviewer) reviewEdits(dry *dryRun) {
	outdated := lists.Filter(r.recordedCalls, r.wasEditedOrRemoved)
	replacements := r.findEdits(dry) // the new addresses of the edited ones
	for _, c := range r.recordedCalls {
		if r.isFinishedChange(c) && r.hasEditedSources(c) {
			outdated = append(outdated, c)
			replacements[c] = c.address()                                                     // the arguments are the same
			r.addDecisions(c.amendment(SourcesAtStop, r.sourceDigests[c.address().digest()])) // the next resume compares with these
		}
	}
	if len(replacements) == 0 {
		return
	}
	stoppedAt := r.callsAtStop()
	for _, old := range outdated {
		replacement, isEdited := replacements[old]
		if !isEdited {
			continue
		}
		r.descriptions[old.address()] = r.descriptions[replacement] // the review looks the call up by its old address
		isRepair := len(outdated) == 1 && r.sharesMachineWithAny(old, stoppedAt)
		r.noteEdit(old, replacement, isRepair)
	}
	r.updatePrediction()
}

// noteEdit applies the three rules to one edited call.
func (r *reviewer) noteEdit(old *pastCall, replacement address, isRepair bool) {
	facts := r.factsOf(old)
	facts.Edited = true
	mayHaveDoneItsWork := r.descriptions[replacement].IsCommand && !isRepair
	facts.HostFinished = mayHaveDoneItsWork // rule 3: Decide asks, as for a host that a rolling block has finished
	if inDoubt := resume.Decide(*facts, noChoice).Action == resume.Ask; inDoubt {
		r.markPreparations(old)
	}
	if staysFinished := r.actionFor(old) == resume.Skip; staysFinished && replacement != old.address() {
		r.moveRecordTo(replacement, old) // without a record at its new address, the call would run
	}
}

// callsAtStop returns the calls at which the run has stopped: those left unfinished since the previous resume, or else the last call.
func (r *reviewer) callsAtStop() []*pastCall {
	unfinished := lists.Filter(r.recordedCalls, func(c *pastCall) bool { return r.past.isSinceLastReview(c) && !r.factsOf(c).Finished })
	if len(unfinished) == 0 {
		return r.recordedCalls[len(r.recordedCalls)-1:]
	}
	return unfinished
}

// hasEditedSources compares the digests of a task's source files at the stop and now. An unknown digest is "".
func (r *reviewer) hasEditedSources(c *pastCall) bool {
	before, now := r.log.valueOf(c.sourcesAtStop), r.sourceDigests[c.address().digest()]
	return before != "" && now != "" && !identity.Equal(before, now)
}

// markPreparations marks the earlier commands on the same machine as possible preparations for the edited call, so
// that the user is asked about them. It does so only if a later change may have ended their effect.
// For example, in "mount, copy, unmount", an edited copy needs the mount again.
func (r *reviewer) markPreparations(edited *pastCall) {
	if !r.sharesMachineWithAny(edited, lists.Filter(r.callsAfter(edited), r.isFinishedChange)) {
		return
	}
	for _, c := range r.recordedCalls {
		isEarlierCommand := c.position < edited.position && r.isFinishedChange(c) && r.describe(c).IsCommand
		if isEarlierCommand && r.past.isInStepOf(edited.Scope, c.Scope) && r.shareMachine(c, edited) {
			r.factsOf(c).MayHavePrepared = true
		}
	}
}
