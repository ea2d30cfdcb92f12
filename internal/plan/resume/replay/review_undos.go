package replay

import (
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A Lua script can register an `always` undo, which runs after a success as well as after a failure. Suppose that a script
// registers an undo that unmounts a disk, mounts the disk, runs one more command, and then fails.
//
// The undo has surely reverted the mount, so a resume repeats the mount. The other command is in doubt. It may be a further
// preparation, which the resume must repeat, or a backup, which it must not repeat. Only the user can tell.
//
// When the journal was read, all these calls were marked as invalidated, which makes them run again. This file removes that mark
// from the commands in doubt, unless the user chooses to start over.
//
// The user is also asked if an undo has failed or was interrupted, because the journal cannot show whether the disk is still
// mounted.

// undoReview finds the work that an undo may have reverted.
type undoReview struct{ *reviewer }

// reviewAlwaysUndos applies the user's choice to each command in doubt.
func (r undoReview) reviewAlwaysUndos() {
	if r.untouchedSinceCrash {
		return // After a crash, the commands are repeated without a question.
	}
	restoredAny := false
	for _, c := range r.recordedCalls {
		if !r.isCommandInDoubtAfterUndo(c) {
			continue
		}
		c.facts.MayHavePrepared = true // This records the doubt, so that actionFor follows the user's choice.
		if r.actionFor(c) == resume.StartOver {
			c.startOverArranged = true // The call stays invalidated. This tells the rest of the review that the repeat is arranged.
			continue
		}
		r.restoreResult(c)
		restoredAny = true
	}
	if restoredAny {
		r.updatePrediction() // The resume now skips calls that it was predicted to make.
	}
}

// isCommandInDoubtAfterUndo reports whether c is a finished command that an undo may or may not have reverted. A command
// is not in doubt if the script has grouped it in a step.
func (r undoReview) isCommandInDoubtAfterUndo(c *pastCall) bool {
	perhapsUndone := c.Kind == ChangeDone && c.undone && !c.surelyUndone
	isCommandOutsideSteps := r.describe(c).IsCommand && r.past.stepAround(c.Scope) == ""
	return perhapsUndone && isCommandOutsideSteps && c.facts.Finished
}

// restoreResult makes a call count as finished again. It queues a copy of the call's entry for the journal, where the copy
// will follow the undo. A result that was kept in a private file on the controller stays private.
func (r undoReview) restoreResult(c *pastCall) {
	wasInPrivateFile := c.File != ""
	copied := c.Entry
	copied.Value, copied.File = r.log.valueOf(c.Entry), ""
	r.decisions = append(r.decisions, pendingEntry{Entry: copied, private: wasInPrivateFile})
	c.invalidated = false
}

// reviewUnfinishedUndos raises a doubt about each change that the script has finished since it registered such an undo.
func (r undoReview) reviewUnfinishedUndos() {
	if noWorkRemains := len(r.predictedResume.plannedChanges()) == 0; noWorkRemains {
		return
	}
	for _, registeredAt := range r.past.unfinishedUndos {
		r.past.markCommandsUndone(registeredAt, false) // for commands within a failed task() call; false means "perhaps undone"
		for _, c := range r.recordedCalls {
			wouldBeSkipped := r.isFinishedChange(c) && !c.invalidated
			if wouldBeSkipped && c.position > registeredAt {
				c.facts.MayHavePrepared = true // This fact leads to the question.
			}
		}
	}
}
