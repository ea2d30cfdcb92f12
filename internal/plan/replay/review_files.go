package replay

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// After a Lua runbook has failed, a person may repair a file that the script has written. A resume could write that
// file again, for example because the step starts over. This file makes the resume ask first, if all of these hold:
//  1. The content that the call declares is no longer on the host: its present "answer" is NotInEffect.
//  2. The user has neither accepted that already, nor edited the call.
//  3. Either somebody else is known to have changed the file, or the resume may write it again and nothing that the run
//     did explains the difference.

// reviewFiles puts the changed files in doubt. If the user has chosen to continue, they are kept as they are.
func (r *reviewer) reviewFiles() {
	for _, c := range lists.Filter(r.recordedCalls, r.isFileInDoubt) {
		r.putFileInDoubt(c)
		if r.choice == resume.ChoiceContinue {
			r.keepFile(r.describe(c).fileID())
		}
	}
}

// putFileInDoubt makes the user's choice decide whether the call writes its file again.
func (r *reviewer) putFileInDoubt(c *pastCall) {
	c.fileInDoubt = true
	*r.factsOf(c) = resume.History{Finished: true, WorkReverted: true} // with only these facts, resume.Decide asks
}

// isFileInDoubt tests the three conditions.
func (r *reviewer) isFileInDoubt(c *pastCall) bool {
	if !r.describe(c).writesFile() || r.presentAnswer(c).Value != NotInEffect {
		return false
	}
	facts := r.factsOf(c)
	if c.keepsFile || facts.Edited || r.hasEditedSources(c) {
		return false
	}
	if facts.WorkReverted {
		return true // reviewAnswers has already found that somebody else made the change
	}
	predicted := r.predictedResume.reached[c.address()] // nil if the prediction of the resume did not get to the call
	mayRunAgain := predicted == nil || (!predicted.replayed && !predicted.inCompletedStep)
	return mayRunAgain && r.shouldBeInEffect(c)
}

// shouldBeInEffect reports whether the run has left a file as the call declares it. That requires that no change or undo
// may have affected the file since it was last seen in that state.
func (r *reviewer) shouldBeInEffect(c *pastCall) bool {
	if r.answerAtStop(c) == NotInEffect {
		return false
	}
	lastSeen := max(c.position, c.stopPosition) // the write itself, or the check when the run stopped
	return !slices.ContainsFunc(r.past.entries[lastSeen+1:], func(e Entry) bool { return r.mayAffectFile(e, c) })
}

// mayAffectFile reports whether a journal entry stands for something that may have changed the file which c wrote.
// A call's Subject is a file, a whole machine, or Anything if that is not known.
func (r *reviewer) mayAffectFile(e Entry, c *pastCall) bool {
	if e.Kind == UndoRan {
		return true // an undo may change anything
	}
	if e.Kind != ChangeBegun {
		return false
	}
	other := r.descriptions[e.address()]
	if !other.writesFile() {
		return e.Subject.mayAlter(cmp.Or(c.Subject, r.machineOf(c)))
	}
	sameHostsAndPath := other.fileID() == r.describe(c).fileID()
	sameSubject := e.Subject == c.Subject && e.Subject != Anything // the same file, even if the two calls name it in different ways
	return sameHostsAndPath || sameSubject
}
