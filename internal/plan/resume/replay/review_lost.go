package replay

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resumed Lua runbook normally reuses the result ("answer") that each read first returned. That answer is lost if it was secret,
// or is stored on another controller. This file decides whether the host's present answer may take its place. That answer may be
// the run's own work, if the script has overwritten what it read.
//
// Usually a checksum of the first answer decides. Where that is not enough, an experiment shows how the script uses the answer:
// the script gets an altered answer in a dry run, which changes nothing. That dry run "misses" a call in the journal if the script
// makes the call with the present answer (r.predictedResume), but not with the altered one. Such a call depends on the answer.

// lostReview decides about the reads whose first answer is lost.
type lostReview struct{ *reviewer }

// reviewLostAnswer decides about the read c, before the script is resumed. A refusal or a question reaches the user only when all
// calls have been reviewed. r.untouchedSinceCrash means that the run has crashed, and that nobody seems to have changed the hosts
// or the script since.
func (r lostReview) reviewLostAnswer(c *pastCall) {
	if !r.needsOriginalData(c) {
		return
	}
	present := r.presentAnswer(c)
	confirmed := r.isConfirmed(c) // the journal shows, for example by a checksum, that both answers are equal
	if !confirmed {
		cannotAskUser := !r.cfg.Attended && r.choice == resume.NoChoice
		if r.untouchedSinceCrash && cannotAskUser {
			return // An automatic resume cannot ask. The answer stays lost, so the script will fail with ErrLost.
		}
		r.refuseIfOverwritten(c)
		c.askAboutNewAnswer()
	}
	// This takes effect only if the resume goes ahead. No choice of the user can bring the first answer back.
	r.replaceLostAnswer(c, present, confirmed)
}

// needsOriginalData reports whether the resumed script will ask for the answer of c, and the run may have overwritten that
// data.
func (r lostReview) needsOriginalData(c *pastCall) bool {
	scriptReachesRead := r.predictedResume.reaches(c) && !r.isInCompletedStep(c)
	if !scriptReachesRead || !r.past.runMayHaveOverwritten(c) {
		return false
	}
	// A read is invalidated if a failure, an undo or a resume has marked it for repetition. It then normally reads the host
	// again, so the loss of its first answer is not worth a question after a mere crash.
	runsAgainAnyway := c.invalidated && c.Kind == Read && !r.past.mustPreserveAnswer(c)
	return !(r.untouchedSinceCrash && runsAgainAnyway)
}

// replaceLostAnswer adds the journal entry through which the resumed script gets the present answer.
func (r lostReview) replaceLostAnswer(c *pastCall, present Answer, confirmed bool) {
	switch {
	case r.followsPollInDoubt(c):
		r.decideRetry(c) // Store no answer, so that the script reads the host itself.
	case confirmed && c.Checksum != "" && !present.Secret:
		e := c.withAnswer(present.Value)
		e.Checksum = c.Checksum // Keep the checksum, so that yet another controller can confirm the answer.
		r.addDecisions(e)
	default:
		r.usePresentAnswer(c)
	}
}

// followsPollInDoubt reports whether c repeats an earlier read of a polling loop, and that earlier read now has another
// answer. The loop may then end sooner. The journal tells equal reads apart only by counting them, so an answer that is stored
// for c could reach the wrong call:
//
//	         first read of the status   second read of the status
//	run      "starting": poll again     c, in the loop
//	resume   "ready": leave the loop    a read after the loop, which would get the answer of c
func (r lostReview) followsPollInDoubt(c *pastCall) bool {
	return slices.ContainsFunc(r.recordedCalls, func(earlier *pastCall) bool {
		isSameRead := earlier.Scope == c.Scope && earlier.address().digest() == c.address().digest()
		return isSameRead && earlier.position < c.position && earlier.facts.AnswerChanged && r.past.isPolledAgain(earlier)
	})
}

// refuseIfOverwritten sets r.refusal for the first read that the run has overwritten.
func (r lostReview) refuseIfOverwritten(c *pastCall) {
	d := r.describe(c)
	read := resume.LostRead{
		First: r.log.recordedChecksum(c.Entry), AtStop: r.log.recordedChecksum(c.atStop), Present: r.log.checksumOf(r.presentAnswer(c).ChecksumText),
		AlteredAtStop: c.atStop.Altered, Varies: c.mustReadAgain || d.Volatile,
	}
	if r.refusal != nil || !read.IsOverwritten() {
		return // The remaining facts cost dry runs, and can only lift a refusal.
	}
	read.NotWritten = !r.passesAnswerOn(c)
	read.Varies = r.answerVaries(c)
	if read.IsOverwritten() {
		r.refusal = &OverwrittenError{Read: resume.Item{Work: d.Label, Host: d.Host}}
	}
}

// passesAnswerOn tries two variants of the answer whose strings are altered. If the text becomes an
// argument, "set password A" turns into "set password B": the number of changes stays, but one of them differs.
func (r lostReview) passesAnswerOn(c *pastCall) bool {
	now := r.presentAnswer(c)
	work := r.dryRunWithAnswer(c, now.Value).plannedChanges()
	return slices.ContainsFunc([]string{now.WithLongerText, now.WithOtherText}, func(variant string) bool {
		other := r.dryRunWithAnswer(c, variant).plannedChanges()
		return len(other) == len(work) && !slices.Equal(other, work)
	})
}

// answerVaries asks the host a second time. The cache of present answers, r.hostAnswers, keeps the earlier answer.
func (r lostReview) answerVaries(c *pastCall) bool {
	digest := c.address().digest()
	cached := r.hostAnswers[digest]
	delete(r.hostAnswers, digest) // a dry run fetches the answers that are missing
	r.executeDryRun(&dryRun{replaysAll: true}, nil)
	second, answered := r.hostAnswers[digest]
	r.hostAnswers[digest] = cached
	return answered && second.Value != cached.Value
}

// OverwrittenError refuses a resume that would use the run's own value in place of a lost answer.
type OverwrittenError struct {
	// Read describes the call. Its secrets are not masked.
	Read resume.Item
}

func (e *OverwrittenError) Error() string {
	return "the run cannot be resumed: " + strings.TrimPrefix(e.Read.Host+": ", ": ") + e.Read.Work +
		resume.OverwrittenProblem + ". To continue, " + resume.OverwrittenFix
}

// isConfirmed reports whether the present answer to a read can stand in for its first answer.
func (r lostReview) isConfirmed(read *pastCall) bool {
	firstChecksum := r.log.recordedChecksum(read.Entry)
	if firstChecksum == "" {
		return r.wasPassedToRecordedCall(read)
	}
	if firstChecksum != r.log.checksumOf(r.presentAnswer(read).ChecksumText) {
		return false
	}
	// The answers are equal. But perhaps the run did overwrite the data, and somebody has reverted that. This is ruled out if
	// nobody has intervened since a crash, or if the answer was also the same when the run stopped.
	if r.untouchedSinceCrash || firstChecksum == r.log.recordedChecksum(read.atStop) {
		return true
	}
	return r.isInputOfRecordedWork(read)
}

// isInputOfRecordedWork reports whether the script has used an answer for the calls in the journal, as opposed to keeping
// it for a change that it has yet to make. For example:
//
//	read a version, install that version      true: a recorded call depends on the answer
//	read a setting, overwrite it, restore it  false: the text is saved for work that is still to come
//
// In the second case the user must be asked, because the resume would skip a write that may have been reverted.
func (r lostReview) isInputOfRecordedWork(read *pastCall) bool {
	present := r.presentAnswer(read)

	// A wholly different text affects any use of the answer, including a test such as "contains X".
	withOtherText := r.dryRunWithAnswer(read, present.WithOtherText)
	// A longer text still passes such a test, so it mostly affects only the calls that get the text as an argument.
	withLongerText := r.dryRunWithAnswer(read, present.WithLongerText)

	affectsRecordedCalls := !withOtherText.hitScriptBug && len(r.callsMissedBy(withOtherText)) > 0
	isPassedToRecordedCall := len(r.callsMissedBy(withLongerText)) > 0
	isPassedToFutureChange := !r.plansIdenticalChanges(withLongerText)
	isSavedForLater := isPassedToFutureChange && !isPassedToRecordedCall
	return affectsRecordedCalls && !isSavedForLater
}

// wasPassedToRecordedCall confirms an answer that has no checksum. The journal has a digest of each call's arguments. If the
// script passes the whole present answer to a call, and that call still has its recorded digest, the answer is unchanged.
func (r lostReview) wasPassedToRecordedCall(read *pastCall) bool {
	present := r.presentAnswer(read)
	text := strings.TrimSpace(present.SingleString)
	// The answer must be a single string, because one field of a table proves nothing about the rest. It must not be a known
	// secret, because digests omit those.
	if text == "" || present.Secret {
		return false
	}
	if r.omitsFinishedChangeAfter(read) {
		return false
	}
	// Lengthening the text alters the digest of each call that gets it, so the dry run misses those calls.
	withLongerText := r.dryRunWithAnswer(read, present.WithLongerText)
	if r.introducesError(withLongerText) { // A failed dry run also misses calls that do not use the answer.
		return false
	}
	for _, dependent := range r.callsMissedBy(withLongerText) {
		if slices.ContainsFunc(r.describe(dependent).Arguments, func(argument string) bool { return strings.Contains(argument, text) }) {
			return true
		}
	}
	return false
}

// omitsFinishedChangeAfter reports whether the script no longer reaches a change that it made to the data after reading it.
// That suggests that the present answer has led the script another way.
func (r lostReview) omitsFinishedChangeAfter(read *pastCall) bool {
	return slices.ContainsFunc(r.laterChangesAffecting(read), func(change *pastCall) bool {
		return change.Scope == read.Scope && r.isFinishedChange(change) && !r.predictedResume.reaches(change)
	})
}
