package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file compares the first answer of each finished call with its present answer (see record_answers.go), and decides which one
// the resumed script gets. It looks for differences that other people have caused, because the user may have to decide about
// those.
//
// The script may still need the first answer if the run itself has overwritten the value. This file recognises two such cases:
//
//  1. The script reads a limit of 100, lowers it to 10, and is killed. The resume must restore 100, and not 10.
//  2. The script reads the version v1, runs "backup v1", installs v2, and fails. Even if somebody has installed v3 since, the
//     backup is still named v1.
//
// A run that is killed has no answers at the stop. r.untouchedSinceCrash says that the run has crashed and nobody has intervened
// since, so every difference is its own work.
//
// For a new answer, two dry runs are compared: r.predictedResume has the first answer, and dry has the present one. The first rule
// that applies decides:
//
//  1. With the first answer, the script fails before it makes any change, but dry gets further, for example after a repair.
//     The read is harmless, which means that it gets the present answer.
//  2. The dry runs differ in their unfinished work. Or the script may have changed the value, and dry fails halfway, so
//     it cannot show whether a later call restores the value. The read is a doubt, and the user must choose.
//  3. Both plan identical changes, and the script cannot have changed the value. The read is harmless.
//  4. Otherwise the read keeps its first answer, for example if only a finished "install 1.0" would differ.
//
// After the user has chosen between continuing and starting over, the review is made again, with that choice in r.choice.

// answerReview judges the present answers of finished calls.
type answerReview struct{ *reviewer }

// reviewAnswers reviews each call. Unexplained answers are judged together, because they may only matter in combination.
func (r answerReview) reviewAnswers() {
	var unexplained []*pastCall
	for _, c := range r.recordedCalls {
		if !r.isWorthComparing(c) {
			continue
		}
		first, present := r.firstAnswer(c), r.presentAnswer(c).Value
		switch {
		case r.isFirstAnswerLost(c): // It was secret, or is stored on another controller.
			lostReview{r.reviewer}.reviewLostAnswer(c)
		case r.predictedResume.executesAgain(c): // The script will not see the first answer anyway.
		case isStateVerdict(present): // The call declares a state, such as a file's content, which is InEffect or NotInEffect.
			revertReview{r.reviewer}.reviewDeclaredState(c)
		case r.hasAdjustedAnswer(c):
			// The call lists guests, and its present answer already leaves out the run's own changes. It must not be made again,
			// because only its replay checks that the guests are still the same ones.
			if present != first && !r.untouchedSinceCrash {
				unexplained = append(unexplained, c)
			}
		case present == first: // This can hide a change: a directory was missing, the run created it, and it is missing again.
			revertReview{r.reviewer}.reviewUnchangedAnswer(c)

		// From here on the answers differ, and each case is a harmless explanation.
		case r.isInCompletedStep(c) && r.stepMadeChanges(c): // The read was for its step's changes, which are finished.
		case r.isConditionOfRepeatedWork(c): // A resume that repeats "if the user is missing, add it" must repeat the test too.
			r.decideRetry(c)
			r.updatePrediction()
		case r.untouchedSinceCrash || r.isOwnChange(c): // The run has caused the difference, so the first answer stays.
		case r.isOnlyVolatile(c): // The answer differs every time, like a date, so the first answer stays.
		case !c.isMarkedForRepeat() && r.actsLikeFirstAnswer(c): // The script ignores the details that differ.
			revertReview{r.reviewer}.reviewUnchangedAnswer(c)

		default: // Somebody else seems to have changed the data.
			r.removeOwnChanges(c)
			unexplained = append(unexplained, c)
		}
	}
	r.reviewNewAnswers(unexplained)
}

func (r answerReview) isWorthComparing(c *pastCall) bool {
	hasPresentAnswer := r.presentAnswer(c).Value != ""
	userAcceptedDifference := c.keepsFile
	isNoLongerMade := c.invalidated && !r.predictedResume.reaches(c)
	return hasPresentAnswer && c.facts.Finished && !userAcceptedDifference && !isNoLongerMade
}

// stepMadeChanges reports whether the step around a read has changed anything. If not, the read was made for later work.
func (r answerReview) stepMadeChanges(read *pastCall) bool {
	step := r.past.stepAround(read.Scope)
	return slices.ContainsFunc(r.recordedCalls, func(other *pastCall) bool {
		return other.Kind == ChangeDone && !other.isNotification() && r.past.isInside(other.Scope, step)
	})
}

// isOwnChange reports whether the run's own changes explain the present answer of a read. A run that stops in an orderly way
// checks its reads a last time. If it got the present answer then, nothing has happened since.
func (r answerReview) isOwnChange(read *pastCall) bool {
	return r.presentAnswer(read).Value == r.answerAtStop(read) || r.showsLaterWrite(read)
}

// showsLaterWrite reports whether the run has written the same file or guest after a read, and that write is still in effect.
func (r answerReview) showsLaterWrite(read *pastCall) bool {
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

// reviewNewAnswers decides about the reads whose answers have changed.
func (r answerReview) reviewNewAnswers(changed []*pastCall) {
	if len(changed) == 0 {
		return
	}
	harmless, doubts := r.classifyNewAnswers(changed)
	// The user is asked about the doubts later. That choice decides whether such a read starts over, so reset startOverArranged.
	for _, c := range doubts {
		c.askAboutNewAnswer()
		c.startOverArranged = false
	}
	// Each doubt is updated to its present answer. The exception is a script that continues and still needs the first answer,
	// for example to restore a setting that it has overwritten.
	doubtsToUpdate := doubts
	if r.choice == resume.ChoiceContinue && len(doubts) > 0 {
		for _, c := range doubts {
			if c.keepsFirstAnswer {
				r.acceptAsOwnChange(c)
			}
		}
		doubtsToUpdate = lists.Filter(doubts, func(c *pastCall) bool { return !c.keepsFirstAnswer })
		// A finished "install 1.0" stays finished, although the present answers turn it into "install 1.1".
		r.skipReplacements(r.dryRunWithPresentAnswers(doubtsToUpdate...))
	}
	// Harmless answers are updated too, because the real run may use them in a branch that no dry run has taken.
	for _, c := range slices.Concat(doubtsToUpdate, harmless) {
		r.usePresentAnswer(c)
	}
	if len(doubtsToUpdate) > 0 {
		r.forgetDroppedRetries()
	}
}

// acceptAsOwnChange keeps a later resume from asking about the read again. A resume detects changes by others by comparing with
// AnswerAtStop, the read's answer when the run stopped, so the present answer is stored there. The script keeps its first answer.
func (r *reviewer) acceptAsOwnChange(c *pastCall) {
	if now := r.presentAnswer(c); !now.Secret {
		r.addDecisions(c.amendment(AnswerAtStop, now.Value))
	}
}

// usePresentAnswer replaces the recorded answer. A secret or an error is not stored, so such a read runs again instead.
func (r *reviewer) usePresentAnswer(c *pastCall) {
	if now := r.presentAnswer(c); now.Secret || now.Failed {
		r.decideRetry(c)
	} else {
		r.addDecisions(c.withAnswer(now.Value))
	}
}

// forgetDroppedRetries keeps the plan from announcing the retry of a failed "install 1.0" that the script no longer calls.
func (r answerReview) forgetDroppedRetries() {
	withPresentAnswers := r.dryRunWith() // r.predictedResume still has the first answers
	for _, c := range r.callsMissedBy(withPresentAnswers) {
		if !c.facts.Finished && !withPresentAnswers.failed() {
			delete(r.descriptions, c.address())
		}
	}
}

// classifyNewAnswers applies the rules above to the reads whose answers have changed.
func (r answerReview) classifyNewAnswers(changed []*pastCall) (harmless, doubts []*pastCall) {
	for _, c := range changed {
		dry := r.dryRunWithPresentAnswers(c)
		mayBeOwnChange := r.mayHaveChangedDuringRun(c)
		failsHalfway := dry.failed() && len(dry.plannedChanges()) > 0
		errorMayHideRestore := mayBeOwnChange && failsHalfway
		switch {
		case r.unblocksResume(dry): // rule 1
			harmless = append(harmless, c)
		case r.altersUnfinishedWork(dry) || errorMayHideRestore: // rule 2
			doubts = append(doubts, c)
			c.omissionNote = r.describeOmitted(dry)
			c.keepsFirstAnswer = r.mayNeedFirstAnswer(c, dry)
		case !mayBeOwnChange && r.plansIdenticalChanges(dry): // rule 3
			harmless = append(harmless, c)
		default: // rule 4
		}
	}
	if len(doubts) == 0 && r.altersUnfinishedWork(r.dryRunWithPresentAnswers(changed...)) {
		return nil, changed // the answers only matter together, as in "if a and b"
	}
	return harmless, doubts
}

// unblocksResume reports whether a dry run gets past a check that would stop the resume before its first change.
func (r answerReview) unblocksResume(dry *dryRun) bool {
	return dry.getsFurther(r.predictedResume) && len(r.predictedResume.plannedChanges()) == 0
}

// altersUnfinishedWork reports whether only one of the two dry runs fails, or their unfinished changes differ.
func (r answerReview) altersUnfinishedWork(dry *dryRun) bool {
	if r.unblocksResume(dry) {
		return false
	}
	finishedWithOtherArguments := r.findReplacements(dry)
	unfinished := lists.Filter(dry.plannedChanges(), func(at address) bool { return finishedWithOtherArguments[at] == nil })
	return dry.failed() != r.predictedResume.failed() || !slices.Equal(unfinished, r.predictedResume.plannedChanges())
}

// describeOmitted names the remaining work that a dry run with a new answer leaves out, or returns "".
func (r answerReview) describeOmitted(dry *dryRun) string {
	omitted := lists.Filter(r.predictedResume.plannedChanges(), func(at address) bool { return dry.reached[at] == nil })
	if dry.failed() || len(dry.plannedChanges()) >= len(r.predictedResume.plannedChanges()) {
		return "" // the missing calls come after the error, or merely have other arguments
	}
	names := lists.Map(omitted, func(at address) string { return r.descriptions[at].Label })
	return " (with the new answer, the script omits " + humanize.Few(names, 3) + ")"
}

// mayNeedFirstAnswer reports whether one of the cases applies. withPresentAnswer is a dry run of the script in which the
// read has returned its present answer.
func (r answerReview) mayNeedFirstAnswer(read *pastCall, withPresentAnswer *dryRun) bool {
	switch {
	case withPresentAnswer.failed(): // The script rejects the present answer, and keeping the first one would hide that.
		return false
	case r.hasAdjustedAnswer(read): // Such an answer, like a list of guests, was updated only with other people's changes.
		return false
	case !r.hasAnswerAtStop(read): // Case 1. Any change that the run made after the read may have overwritten the value.
		return r.sharesMachineWithAny(read, r.laterChangesAffecting(read))
	}
	// Case 2. The answer at the stop (v2) shows that the value has changed during the run.
	return r.hasChangedDuringRun(read) && r.finishedCommandUsedAnswer(withPresentAnswer)
}

// finishedCommandUsedAnswer reports whether a new command, such as "backup v3", would take the place of a finished one.
func (r answerReview) finishedCommandUsedAnswer(withPresentAnswer *dryRun) bool {
	for newCall := range r.findReplacements(withPresentAnswer) {
		if r.descriptions[newCall].IsCommand {
			return true
		}
	}
	return false
}
