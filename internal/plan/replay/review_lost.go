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

// reviewLostAnswer decides about one read. It only notes refusals and questions, which take effect after the review.
func (r *reviewer) reviewLostAnswer(c *pastCall) {
	if !r.needsOriginalData(c) {
		return
	}
	present := r.presentAnswer(c)
	confirmed := r.isConfirmed(c) // the journal shows, for example by a checksum, that both answers are equal
	if !confirmed {
		nobodyChooses := !r.cfg.Attended && r.choice == resume.NoChoice
		if r.untouchedSinceCrash && nobodyChooses {
			return // An automatic resume cannot ask. The answer stays lost, so the script will fail with ErrLost.
		}
		r.refuseIfOverwritten(c) // as with the password
		c.askAboutNewAnswer()
	}
	// If the resume goes ahead at all, it uses the present answer, whatever the user chooses.
	r.replaceLostAnswer(c, present, confirmed)
}

// needsOriginalData reports whether the resume depends on data that the run may have changed after reading it.
func (r *reviewer) needsOriginalData(c *pastCall) bool {
	executesRead := r.predictedResume.reaches(c) && !r.isInCompletedStep(c)
	if !executesRead || !r.past.runMayHaveOverwritten(c) {
		return false
	}
	// The journal may have marked the read to run again, so that its first answer would be discarded even if it were known.
	// A resume after a crash, with no intervention since, should not stop for a question about such a read.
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

// followsPollInDoubt reports whether c is a later round of a polling loop that may now end sooner, because an earlier
// round has a new answer. An answer that was stored for c could then reach the wrong call, since the journal tells equal
// reads apart only by counting them:
//
//	         first read   second read
//	run      round 1      round 2 (c)
//	resume   round 1      an equal read after the loop
func (r *reviewer) followsPollInDoubt(c *pastCall) bool {
	return slices.ContainsFunc(r.recordedCalls, func(earlier *pastCall) bool {
		isSameRead := earlier.Scope == c.Scope && earlier.address().digest() == c.address().digest()
		return isSameRead && earlier.position < c.position && earlier.facts.AnswerChanged && r.past.isPolledAgain(earlier)
	})
}
