package replay

import "slices"

// When a Lua runbook is resumed, the hosts may no longer be as the run left them. This file compares the result that each
// call first gave the script (its first "answer") with the present answer, and passes the call to the right review:
//  1. The first answer is lost: can the present one stand in for it?
//  2. The call declares a state, such as a file's content. Its answer is only a verdict: is that state still in effect?
//  3. The call lists guests, and its answer is adjusted to omit the run's own changes. Any difference is somebody else's.
//  4. The answers are equal: has somebody reverted the run's work, as when a directory that it created is missing again?
//  5. The answers differ: is there a harmless explanation? If not, reviewNewAnswers may ask the user.
//
// r.predictedResume shows which calls the resume would reach and replay. If r.untouchedSinceCrash is set,
// every difference is the run's own work.

// answerStatus is the outcome of comparing the answers of one call.
type answerStatus int

const (
	answerHandled     answerStatus = iota // any necessary decision is made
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
	wasRechecked := r.presentAnswer(c).Value != ""
	userAcceptedDifference := c.keepsFile
	isObsolete := c.invalidated && !r.predictedResume.reaches(c)
	return wasRechecked && r.factsOf(c).Finished && !userAcceptedDifference && !isObsolete
}

// reviewAnswer tells the five cases apart.
func (r *reviewer) reviewAnswer(c *pastCall) answerStatus {
	if r.isFirstAnswerLost(c) {
		r.reviewLostAnswer(c)
		return answerHandled
	}
	if predicted := r.predictedResume.reached[c.address()]; predicted != nil && !predicted.replayed {
		return answerHandled // the call runs again anyway, so its first answer is not used
	}
	first, present := r.firstAnswer(c), r.presentAnswer(c).Value
	switch {
	case isStateVerdict(present):
		r.reviewDeclaredState(c)
	case r.hasAdjustedAnswer(c):
		// Such a call is never retried, because only its replay checks that the guests are still the same ones.
		if present != first && !r.untouchedSinceCrash {
			return answerUnexplained
		}
	case present == first:
		r.reviewUnchangedAnswer(c)
	default:
		return r.reviewDifferentAnswer(c)
	}
	return answerHandled
}

// reviewDifferentAnswer tries the explanations for case 5, and acts on the first that fits.
func (r *reviewer) reviewDifferentAnswer(c *pastCall) answerStatus {
	// Only the changes of the read's own step needed the answer, and these are finished.
	if r.isInCompletedStep(c) && r.stepMadeChanges(c) {
		return answerHandled
	}
	// The read is the test in "if the user is missing, add it", and that work runs again. So must the test.
	if r.isConditionOfRepeatedWork(c) {
		r.decideRetry(c)
		r.updatePrediction()
		return answerHandled
	}
	// The run itself has caused the difference, or the answer differs every time, like a date. The first answer stays.
	if r.untouchedSinceCrash || r.isOwnChange(c) || r.isOnlyVolatile(c) {
		return answerHandled
	}
	// The answers differ only in details that the script ignores, so this is really case 4.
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
		return other.Kind == ChangeDone && !other.isMessage() && r.past.isInside(other.Scope, step)
	})
}

// isOwnChange reports whether the run's own changes explain a new answer. Either the read already gave that answer when
// the run stopped, or a later call has declared a state of the same file or guest, and that state is still in effect.
func (r *reviewer) isOwnChange(c *pastCall) bool {
	if r.presentAnswer(c).Value == r.answerAtStop(c) {
		return true
	}
	subject := c.Subject
	return subject != Anything && slices.ContainsFunc(r.laterChangesAffecting(c), func(later *pastCall) bool {
		seenAtStop := r.hasAnswerAtStop(c) && later.position <= c.stopPosition // it cannot explain a difference since then
		return !seenAtStop && later.Subject == subject && r.presentAnswer(later).Value == InEffect
	})
}
