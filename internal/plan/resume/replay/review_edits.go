package replay

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
)

// A Lua runbook has failed, and before resuming it, the user edits a call that has already run. This file decides whether that
// call runs again:
//  1. A call that declares a state, such as a file's content, runs again.
//  2. A command has done its work already, so the user is asked.
//
// The journal finds a call by an address that depends on its arguments. If run("cp a b") becomes run("cp a c"), the call gets a
// new address. If only a source file was edited, such as a template, the address stays the same. An edited call is paired with its
// record as in a diff: by walking through the recorded and the present changes of each scope.
//
// The user may also insert a change among those that are already finished. The finished work on the same machine is then in doubt,
// and the user is asked about it:
//  1. Later changes may have to follow the new one, as a restart follows a new configuration file.
//  2. If there are such changes, a new command may also need earlier commands again. A copy that is inserted into
//     "mount, unmount" needs the mount.

// editReview finds the edited and the inserted calls.
type editReview struct{ *reviewer }

// reviewEdits applies the rules to all edited calls. dry is an execution of the edited script that has changed nothing.
func (r editReview) reviewEdits(dry *dryRun) {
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
			r.noteEdit(c)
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

// noteEdit notes the facts about an edited call.
func (r editReview) noteEdit(c *pastCall) {
	c.facts.Edited = true
	c.facts.Command = r.describe(c).IsCommand
	if userDecides := resume.Decide(c.facts, resume.NoChoice).Action == resume.Ask; userDecides {
		r.markPreparations(c)
	}
}

// markPreparations extends the question to the commands that the edited call may need. In "mount, copy, unmount", an
// edited copy needs the mount again. Any earlier command in the same step and on the same machine may be such a mount.
func (r editReview) markPreparations(edited *pastCall) {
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

// findEdits maps each edited change (B) to the address of its replacement (X).
func (r editReview) findEdits(dry *dryRun) map[*pastCall]address {
	edits := map[*pastCall]address{}
	matchedUpTo := map[string]int{} // for each scope, the position in the journal that the walk has reached
	for _, call := range dry.calls {
		if unedited := r.past.calls[call.address]; unedited != nil {
			if unedited.Kind != Read { // A read may enter the journal late, so its position does not show the order.
				matchedUpTo[call.scope] = unedited.position
			}
		} else if old := r.changeBeforeEdit(call, matchedUpTo[call.scope]); old != nil {
			matchedUpTo[call.scope] = old.position
			edits[old] = call.address
		}
	}
	return edits
}

// changeBeforeEdit returns the recorded change that a new call replaces, or nil if the call was merely inserted. The only
// candidate is the next change in the journal. It must be gone from the script, and be on a machine that the new call may change.
func (r editReview) changeBeforeEdit(newCall *dryRunCall, matchedUpTo int) *pastCall {
	if !newCall.wouldChange {
		return nil
	}
	old := r.nextRecordedChange(newCall.scope, matchedUpTo)
	if old == nil || !r.wasEditedOrRemoved(old) {
		return nil
	}
	newMachine, oldMachine := r.descriptions[newCall.address].Machine, old.On.machine()
	if !newMachine.mayAlter(oldMachine) {
		return nil
	}
	return old
}

// nextRecordedChange returns a scope's first finished or removed change after a position, or nil.
func (r editReview) nextRecordedChange(scope string, after int) *pastCall {
	return lists.First(r.recordedCalls, func(c *pastCall) bool {
		return c.Scope == scope && c.position > after && (r.isFinishedChange(c) || r.wasEditedOrRemoved(c))
	})
}

// wasEditedOrRemoved reports whether the edited script no longer makes a change that the run has begun.
func (r *reviewer) wasEditedOrRemoved(c *pastCall) bool {
	if c.keepsFile {
		// The user chose not to overwrite the file that c wrote. stopKeepingEditedFiles handles edits of such writes.
		return false
	}
	failed := !c.isFinished() && r.past.isSinceLastReview(c) // an earlier resume has dealt with older failures
	return r.cfg.Edited && !r.isStillMade(c) && (failed || r.isFinishedChange(c))
}

// reviewAdditions finds the inserted changes, and puts the work around them in doubt.
func (r editReview) reviewAdditions(dry *dryRun) {
	if !r.cfg.Edited {
		return
	}
	editedCalls := slices.Collect(maps.Values(r.findEdits(dry)))
	// After a call that runs again, a new call may be due to the new result instead of the edit, so it does not count as inserted.
	// hasNewResults tracks this separately for each item of parallel(). The code outside parallel() has the key "".
	hasNewResults := map[string]bool{}
	for i, v := range dry.calls {
		item := r.past.itemAround(v.scope)
		switch {
		case r.wasMadeBefore(v.address):
			hasNewResults[item] = hasNewResults[item] || !v.replayed
		case slices.Contains(editedCalls, v.address):
			hasNewResults[item] = true
		case v.wouldChange && !hasNewResults[item]:
			r.markWorkAround(v, dry.calls[:i], dry.calls[i+1:])
		}
	}
}

// markWorkAround applies the two rules to one inserted change.
func (r editReview) markWorkAround(added *dryRunCall, earlier, later []*dryRunCall) {
	description := r.descriptions[added.address]
	followers := r.replayedChangesOn(description.Machine, later)
	for _, c := range followers {
		c.facts.MayFollow = true
	}
	if len(followers) == 0 || !description.IsCommand {
		return
	}
	for _, c := range r.replayedChangesOn(description.Machine, earlier) {
		if r.describe(c).IsCommand && r.past.isInStepOf(added.scope, c.Scope) {
			c.facts.MayHavePrepared = true
		}
	}
}

// replayedChangesOn returns the finished changes of a machine among calls, if the resume would not make them again.
func (r editReview) replayedChangesOn(machine Subject, calls []*dryRunCall) (changes []*pastCall) {
	for _, v := range calls {
		c := r.past.calls[v.address] // nil for a new call, or new content for a file that the user chose to keep
		if c != nil && v.replayed && r.isFinishedChange(c) && machine.mayAlter(r.machineOf(c)) {
			changes = append(changes, c)
		}
	}
	return changes
}
