package replay

import "slices"

// Suppose that a Lua runbook has read the version "1.0" from a host, and has then failed. Its resume would give the script
// the recorded "1.0" again. But the host may have "1.1" by now, so pxrun first checks each finished call once more.
//
// This file compares the recorded result of a call (its first answer) with the result of that check (its present answer).
// It looks for differences that other people have caused, because the user may have to decide about those.
//
// r.predictedResume is an execution of the script that changes nothing, and shows which calls the resume would make.
// r.untouchedSinceCrash says that the run has crashed and nobody has intervened since, so every difference is its own work.

// reviewAnswers reviews each call. Unexplained answers are judged together, because they may only matter in combination.
func (r *reviewer) reviewAnswers() {
	var unexplained []*pastCall
	for _, c := range r.recordedCalls {
		if !r.isWorthComparing(c) {
			continue
		}
		first, present := r.firstAnswer(c), r.presentAnswer(c).Value
		switch {
		case r.isFirstAnswerLost(c): // It was secret, or is stored on another controller.
			r.reviewLostAnswer(c)
		case r.predictedResume.executesAgain(c): // The script will not see the first answer anyway.
		case isStateVerdict(present): // The call declares a state, such as a file's content, which is InEffect or NotInEffect.
			r.reviewDeclaredState(c)
		case r.hasAdjustedAnswer(c):
			// The call lists guests, and its present answer already leaves out the run's own changes. It must not be made again,
			// because only its replay checks that the guests are still the same ones.
			if present != first && !r.untouchedSinceCrash {
				unexplained = append(unexplained, c)
			}
		case present == first: // This can hide a change: a directory was missing, the run created it, and it is missing again.
			r.reviewUnchangedAnswer(c)

		// From here on the answers differ, and each case is a harmless explanation.
		case r.isInCompletedStep(c) && r.stepMadeChanges(c): // The read was for its step's changes, which are finished.
		case r.isConditionOfRepeatedWork(c): // A resume that repeats "if the user is missing, add it" must repeat the test too.
			r.decideRetry(c)
			r.updatePrediction()
		case r.untouchedSinceCrash || r.isOwnChange(c): // The run has caused the difference, so the first answer stays.
		case r.isOnlyVolatile(c): // The answer differs every time, like a date, so the first answer stays.
		case !c.isMarkedForRepeat() && r.actsLikeFirstAnswer(c): // The script ignores the details that differ.
			r.reviewUnchangedAnswer(c)

		default: // Somebody else seems to have changed the data.
			r.removeOwnChanges(c)
			unexplained = append(unexplained, c)
		}
	}
	r.reviewNewAnswers(unexplained)
}

func (r *reviewer) isWorthComparing(c *pastCall) bool {
	hasPresentAnswer := r.presentAnswer(c).Value != ""
	userAcceptedDifference := c.keepsFile
	isNoLongerMade := c.invalidated && !r.predictedResume.reaches(c)
	return hasPresentAnswer && c.facts.Finished && !userAcceptedDifference && !isNoLongerMade
}

// stepMadeChanges reports whether the step around a read has changed anything. If not, the read was made for later work.
func (r *reviewer) stepMadeChanges(read *pastCall) bool {
	step := r.past.stepAround(read.Scope)
	return slices.ContainsFunc(r.recordedCalls, func(other *pastCall) bool {
		return other.Kind == ChangeDone && !other.isNotification() && r.past.isInside(other.Scope, step)
	})
}

// isOwnChange reports whether the run's own changes explain the present answer of a read. A run that stops in an orderly way
// checks its reads a last time. If it got the present answer then, nothing has happened since.
func (r *reviewer) isOwnChange(read *pastCall) bool {
	return r.presentAnswer(read).Value == r.answerAtStop(read) || r.showsLaterWrite(read)
}

// showsLaterWrite reports whether the run has written the same file or guest after a read, and that write is still in effect.
func (r *reviewer) showsLaterWrite(read *pastCall) bool {
	if read.On == Anything { // it is not known which file or guest was read
		return false
	}
	for _, write := range r.laterChangesAffecting(read) {
		if r.hasAnswerAtStop(read) && write.position <= read.stopPosition {
			continue // the answer has changed again since the run stopped, which a write before the stop cannot explain
		}
		if write.On == read.On && r.presentAnswer(write).Value == InEffect {
			return true
		}
	}
	return false
}
