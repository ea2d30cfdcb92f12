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

// answerStatus is the outcome of comparing the answers of one call.
type answerStatus int

const (
	answerHandled     answerStatus = iota // the call needs no further review
	answerUnexplained                     // somebody else seems to have changed the data
)

// reviewAnswers reviews each call. Unexplained answers are judged together, because they may only matter in combination.
func (r *reviewer) reviewAnswers() {
	var unexplained []*pastCall
	for _, c := range r.recordedCalls {
		if !r.isWorthComparing(c) {
			continue
		}
		if status := r.reviewAnswer(c); status == answerUnexplained {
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

// reviewAnswer passes a call to the review that suits its answers.
func (r *reviewer) reviewAnswer(c *pastCall) answerStatus {
	// The first answer was secret, or is stored on another controller. The present answer may have to stand in for it.
	if r.isFirstAnswerLost(c) {
		r.reviewLostAnswer(c)
		return answerHandled
	}
	// The resume makes the call again anyway, so the script will not see the first answer.
	if predicted := r.predictedResume.reached[c.address()]; predicted != nil && !predicted.replayed {
		return answerHandled
	}
	first, present := r.firstAnswer(c), r.presentAnswer(c).Value
	// The call declares a state, such as a file's content. Its present answer is only InEffect or NotInEffect.
	if isStateVerdict(present) {
		r.reviewDeclaredState(c)
		return answerHandled
	}
	// The call lists guests. Its present answer already leaves out the run's own changes, so any difference is somebody
	// else's. The call must not be made again, because only its replay checks that the guests are still the same ones.
	if r.hasAdjustedAnswer(c) {
		if present != first && !r.untouchedSinceCrash {
			return answerUnexplained
		}
		return answerHandled
	}
	// Even equal answers can reveal a change: a directory was missing, the run created it, and now it is missing again.
	if present == first {
		r.reviewUnchangedAnswer(c)
		return answerHandled
	}
	return r.reviewDifferentAnswer(c)
}

// reviewDifferentAnswer tries the harmless explanations for a difference, and acts on the first that fits.
func (r *reviewer) reviewDifferentAnswer(c *pastCall) answerStatus {
	// The answer was needed for the changes of its own step, and that step is complete.
	if r.isInCompletedStep(c) && r.stepMadeChanges(c) {
		return answerHandled
	}
	// The read is the test in "if the user is missing, add it". The resume repeats that work, so it must repeat the test too.
	if r.isConditionOfRepeatedWork(c) {
		r.decideRetry(c)
		r.updatePrediction()
		return answerHandled
	}
	// The run itself has caused the difference, or the answer differs every time, like a date. The first answer stays.
	if r.untouchedSinceCrash || r.isOwnChange(c) || r.isOnlyVolatile(c) {
		return answerHandled
	}
	// The answers differ only in details that the script ignores, so they count as equal.
	if !c.isMarkedForRepeat() && r.actsLikeFirstAnswer(c) {
		r.reviewUnchangedAnswer(c)
		return answerHandled
	}
	r.removeOwnChanges(c) // leaves only other people's changes in the present answer
	return answerUnexplained
}

// stepMadeChanges reports whether the step around a read has changed anything. If not, the read serves later work.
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
