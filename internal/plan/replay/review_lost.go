package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resumed Lua runbook normally reuses the result ("answer") that each read first returned. That answer is lost if it was
// secret, or is stored on another controller. This file decides whether the host's present answer may take its place.
//
// That is not always safe. Suppose that the script has read a password, set a temporary one, and then failed. With the
// present answer, the resumed script would "restore" the temporary password.

// reviewLostAnswer decides about the read c, before the script is resumed. A refusal or a question reaches the user only when all
// calls have been reviewed. r.untouchedSinceCrash means that the run has crashed, and that nobody seems to have changed the hosts
// or the script since.
func (r *reviewer) reviewLostAnswer(c *pastCall) {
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
		r.refuseIfOverwritten(c) // the case of the temporary password
		c.askAboutNewAnswer()
	}
	// This takes effect only if the resume goes ahead. No choice of the user can bring the first answer back.
	r.replaceLostAnswer(c, present, confirmed)
}

// needsOriginalData reports whether the resumed script will ask for the answer of c, and the run may have overwritten that
// data.
func (r *reviewer) needsOriginalData(c *pastCall) bool {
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
func (r *reviewer) replaceLostAnswer(c *pastCall, present Answer, confirmed bool) {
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
func (r *reviewer) followsPollInDoubt(c *pastCall) bool {
	return slices.ContainsFunc(r.recordedCalls, func(earlier *pastCall) bool {
		isSameRead := earlier.Scope == c.Scope && earlier.address().digest() == c.address().digest()
		return isSameRead && earlier.position < c.position && earlier.facts.AnswerChanged && r.past.isPolledAgain(earlier)
	})
}
