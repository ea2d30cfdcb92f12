package replay

import "github.com/pxrun/pxrun/internal/base/lists"

// This file finds out how the calls of an edited Lua script differ from those that its run has recorded (r.recordedCalls). The
// edited script is executed without changes, in a dry run, which lists its calls as "visits".
//
// A call's address depends on its arguments, so an edited call looks like one call removed and another added. The two are
// paired by their order within a scope, which is a step or an item of a parallel. A position is an index into the journal.

// reopenEditedSteps prepares the comparison. A dry run aborts a completed step at its first unrecorded call, and lists the
// step as diverged. A reopened step may make new calls, while its finished calls are still replayed.
func (r *reviewer) reopenEditedSteps() {
	if !r.cfg.Edited {
		return
	}
	reopened := map[string]bool{}
	for { // a reopened step lets the next dry run go further, where more steps may differ
		before := len(reopened)
		for _, step := range r.predictedResume.divergedSteps {
			// An old release recorded no calls, so reopening one of its steps would repeat all the step's work.
			if _, recorded := r.past.completedAt[step]; recorded && !reopened[step] {
				reopened[step] = true
				r.addDecisions(Entry{Kind: StepReopened, Scope: step})
			}
		}
		if len(reopened) == before {
			return
		}
		r.updatePrediction()
	}
}

// findEdits maps each recorded change that the script no longer makes to the new change that takes its place. Like a
// diff, it walks through both sequences: if the record has A B C and the dry run has A X C, then X replaces B.
func (r *reviewer) findEdits(dry *dryRun) map[*pastCall]address {
	edits := map[*pastCall]address{}
	matchedUpTo := map[string]int{} // by scope, the position that the walk has reached in the record
	for _, v := range dry.visits {
		if unedited := r.past.calls[v.address]; unedited != nil {
			if unedited.Kind != Read { // a read may be written late, so its position does not show the order
				matchedUpTo[v.scope] = unedited.position
			}
			continue
		}
		if !v.wouldChange {
			continue
		}
		old := r.nextRecordedChange(v.scope, matchedUpTo[v.scope])
		if old == nil || !r.wasEditedOrRemoved(old) {
			continue // the new change was inserted, and replaces nothing
		}
		if affectsOldMachine := r.descriptions[v.address].Machine.mayAlter(old.Subject.machine()); affectsOldMachine {
			matchedUpTo[v.scope] = old.position
			edits[old] = v.address
		}
	}
	return edits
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
		return false // The user chose to keep the file. An edit of its write would have ended that choice.
	}
	failed := !c.isFinished() && r.past.isSinceLastReview(c) // an earlier resume has dealt with older failures
	return r.cfg.Edited && !r.isStillMade(c) && (failed || r.isFinishedChange(c))
}
