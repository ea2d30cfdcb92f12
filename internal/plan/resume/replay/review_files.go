package replay

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a Lua script writes app.conf and then fails, and that a person repairs app.conf by hand. If the resume repeated
// the write, it would destroy the repair. This file finds such files and puts them in doubt, so that the resume asks first.
//
// A write is checked against the host when the run stops, and again at the resume. The result of a check is called an answer.
// It is NotInEffect if the file differs from what the call writes.

// fileReview protects the files that somebody has changed.
type fileReview struct{ *reviewer }

// reviewFiles puts the changed files in doubt. If the user has chosen to continue, they are kept as they are.
func (r fileReview) reviewFiles() {
	for _, c := range lists.Filter(r.recordedCalls, r.isFileInDoubt) {
		c.putFileInDoubt()
		if r.choice == resume.ChoiceContinue {
			r.keepFile(r.describe(c).fileID())
		}
	}
}

// putFileInDoubt makes the user's choice decide whether the call writes its file again.
func (c *pastCall) putFileInDoubt() {
	c.fileInDoubt = true
	c.facts = resume.History{Finished: true, WorkReverted: true} // with only these facts, resume.Decide asks
}

// isFileInDoubt reports whether c has written a file that somebody else seems to have changed.
func (r fileReview) isFileInDoubt(c *pastCall) bool {
	if !r.describe(c).writesFile() || r.presentAnswer(c).Value != NotInEffect {
		return false
	}
	if c.keepsFile || c.facts.Edited || r.hasEditedSources(c) {
		return false // The user has already decided, by keeping the file or by editing the call.
	}
	if c.facts.WorkReverted {
		return true // An earlier part of the review has found that somebody else made the change.
	}
	resumeSkipsWrite := r.predictedResume.reusesResultOf(c) || r.isInCompletedStep(c)
	return !resumeSkipsWrite && r.shouldBeInEffect(c)
}

// shouldBeInEffect reports whether the run itself has left the file as c wrote it, and so cannot explain a difference.
func (r fileReview) shouldBeInEffect(c *pastCall) bool {
	if r.answerAtStop(c) == NotInEffect {
		return false
	}
	lastSeen := max(c.position, c.stopPosition) // the write itself, or the check when the run stopped
	return !slices.ContainsFunc(r.past.entries[lastSeen+1:], func(e Entry) bool { return r.mayAffectFile(e, c) })
}

// mayAffectFile reports whether a journal entry stands for something that may have changed the file which c wrote.
// An entry's subject (On) is what its call acts on: one file, a whole machine, or Anything if that is not known.
func (r fileReview) mayAffectFile(e Entry, c *pastCall) bool {
	if e.Kind == UndoRan {
		return true // an undo may change anything
	}
	if e.Kind != ChangeBegun {
		return false
	}
	other := r.descriptions[e.address()]
	if !other.writesFile() {
		return e.On.mayAlter(cmp.Or(c.On, r.machineOf(c)))
	}
	sameHostsAndPath := other.fileID() == r.describe(c).fileID()
	sameSubject := e.On == c.On && e.On != Anything // the same file, even if the two calls name it in different ways
	return sameHostsAndPath || sameSubject
}
