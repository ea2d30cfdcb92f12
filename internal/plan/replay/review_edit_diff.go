package replay

import "github.com/pxrun/pxrun/internal/base/lists"

// A Lua script has made the changes A, B and C. The user edits the arguments of B before resuming, so that a dry run of the
// script now makes A, X and C. The journal finds a call by its address, which depends on the arguments, so B seems to be removed
// and X seems to be new. This file works out that X is the edited B.
//
// Like a diff, it walks through both sequences. It does so for each scope, which is a step or an item of a parallel.

// findEdits maps each edited change (B) to the address of its replacement (X).
func (r *reviewer) findEdits(dry *dryRun) map[*pastCall]address {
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
func (r *reviewer) changeBeforeEdit(newCall *dryRunCall, matchedUpTo int) *pastCall {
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
func (r *reviewer) nextRecordedChange(scope string, after int) *pastCall {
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
