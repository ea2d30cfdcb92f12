package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Before a Lua runbook is resumed, this file detects finished work that somebody has reverted. There are two signs:
//   - A state that a call has declared, such as the content of a file, is no longer in effect.
//   - A read gives its first result ("answer") again, although it gave another one when the run stopped. For example,
//     the script found a directory missing and created it, and now the directory is missing again.
//
// When a run stops, it checks its reads and declared states once more, and records each "answer at the stop". In the
// sequence of journal entries, c.position is the call c, and c.stopPosition is that answer. r.predictedResume is a dry
// run of the script, which shows the calls that the resume would make. r.untouchedSinceCrash means that the run has
// crashed and nobody has intervened since, so nothing can have been reverted.

// revertReview finds the work that somebody has reverted.
type revertReview struct{ *reviewer }

// reviewDeclaredState looks for the first sign. The state must be gone now, and the run itself must not be the cause.
func (r revertReview) reviewDeclaredState(c *pastCall) {
	if r.untouchedSinceCrash || r.presentAnswer(c).Value == InEffect {
		return
	}
	if r.answerAtStop(c) == NotInEffect {
		return // the state was already gone when the run stopped
	}
	if !r.runMayHaveReplacedState(c) {
		r.noteReverted(c)
	}
}

// runMayHaveReplacedState reports whether a later call explains why the state that c declared is gone, as a second
// write to the same file does. A command does not count, because it does not declare what it changes.
func (r revertReview) runMayHaveReplacedState(c *pastCall) bool {
	return slices.ContainsFunc(r.laterChangesAffecting(c), func(later *pastCall) bool {
		if r.hasAnswerAtStop(c) && later.position <= c.stopPosition {
			return false // the state was still in effect after this change
		}
		sameSubject := later.On == c.On
		return sameSubject && !r.describe(later).IsCommand
	})
}

// reviewUnchangedAnswer looks for the second sign, in a read whose present answer equals its first answer.
func (r revertReview) reviewUnchangedAnswer(c *pastCall) {
	if c.isMarkedForRepeat() && !r.isInCompletedStep(c) {
		// The read is already due to run again. decideRetry discards the recorded answer, which is safe because the host still
		// gives the same answer.
		r.decideRetry(c)
		return
	}
	if r.runHadChangedAnswer(c) && !r.runMayHaveRestoredAnswer(c) && r.wouldSkipRevertedChange(c) {
		r.noteReverted(c)
	}
}

// runHadChangedAnswer reports whether there is evidence that a read no longer gave its first answer when the run stopped.
func (r revertReview) runHadChangedAnswer(c *pastCall) bool {
	if r.untouchedSinceCrash || r.answerAtStop(c) == r.firstAnswer(c) {
		return false
	}
	return r.hasAnswerAtStop(c) || r.guardsFinishedWork(c) // without a record, only the script's logic can show it
}

// guardsFinishedWork reports whether the script has made changes only because a read found something missing, as in
// "if test -d fails, then mkdir". It pretends that the read had succeeded, and checks that the script would then omit
// such a change, but have the same remaining work.
func (r revertReview) guardsFinishedWork(c *pastCall) bool {
	answerIfFound := r.describe(c).ResultIfSuccess
	if answerIfFound == "" {
		return false // the read did not find anything missing
	}
	ifFound := r.dryRunWithSubstitutes([]Entry{c.withAnswer(answerIfFound)})
	isOmitted := func(later *pastCall) bool {
		return r.predictedResume.reusesResultOf(later) && !ifFound.reaches(later)
	}
	sameRest := ifFound.failed() == r.predictedResume.failed() && r.plansIdenticalChanges(ifFound)
	return sameRest && slices.ContainsFunc(r.laterChangesAffecting(c), isOmitted)
}

// runMayHaveRestoredAnswer reports whether an earlier resume has changed the data after the answer at the stop was read.
func (r revertReview) runMayHaveRestoredAnswer(c *pastCall) bool {
	changes := r.laterChangesAffecting(c)
	return r.hasAnswerAtStop(c) && len(changes) > 0 && changes[len(changes)-1].position > c.stopPosition
}

// wouldSkipRevertedChange reports whether the revert matters: the resume would skip a change that had altered the answer.
func (r revertReview) wouldSkipRevertedChange(read *pastCall) bool {
	for _, change := range r.laterChangesAffecting(read) {
		if r.isInCompletedStep(read) && !r.past.isInStepOf(change.Scope, read.Scope) {
			continue // a read in a completed step is evidence only for the changes of that step
		}
		if r.isFinishedChange(change) && r.actionFor(change) == resume.Skip {
			return true
		}
	}
	return false
}

// noteReverted records that somebody has reverted the work of a call, and applies the user's choice.
func (r revertReview) noteReverted(c *pastCall) {
	c.facts.WorkReverted = true // must come first, because actionFor decides from these facts
	if r.actionFor(c) == resume.StartOver {
		r.decideRetry(c)
		return
	}
	r.acceptAsOwnChange(c) // The revert is not the run's work, but recording it as such keeps later resumes from asking again.
}
