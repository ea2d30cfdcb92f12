package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resumed Lua runbook normally reuses the result ("answer") that each read first returned. This file handles a lost
// answer: one that was secret, or is stored on another controller. Reading again is not always safe. If the script has
// read a password, set a temporary one and then failed, it would later "restore" the temporary password. The rules are:
//  1. If the resume does not need the original data, or the run has not changed it, there is nothing to decide.
//  2. If the record confirms that the present answer equals the lost one, the present answer is used.
//  3. If the script would pass on a value that the run has overwritten, the resume is refused.
//  4. Otherwise the user is asked, and either choice uses the present answer.

// reviewLostAnswer applies these rules to one read.
func (r *reviewer) reviewLostAnswer(c *pastCall) {
	if !r.needsOriginalData(c) {
		return
	}
	present := r.presentAnswer(c)
	confirmed := r.isConfirmed(c)
	if !confirmed {
		nobodyChooses := !r.cfg.Attended && r.choice == noChoice
		if r.untouchedSinceCrash && nobodyChooses {
			return // an automatic resume cannot ask, so Call.Replay refuses it with ErrLost
		}
		r.refuseIfOverwritten(c)
		*r.factsOf(c) = resume.History{Finished: true, AnswerChanged: true} // these facts lead to the question
	}
	switch {
	case r.followsPollInDoubt(c):
		r.decideRetry(c) // gets the present answer from the host, without recording it in advance
	case confirmed && c.Checksum != "" && !present.Secret:
		e := c.withAnswer(present.Value)
		e.Checksum = c.Checksum // lets yet another controller confirm the answer too
		r.addDecisions(e)
	default:
		r.usePresentAnswer(c)
	}
}

// needsOriginalData reports whether the resume depends on data that the run may have changed after reading it.
func (r *reviewer) needsOriginalData(c *pastCall) bool {
	executesRead := r.predictedResume.reached[c.address()] != nil && !r.isInCompletedStep(c)
	if !executesRead || !r.past.runMayHaveOverwritten(c) {
		return false
	}
	// After a crash, a read that would run again even with its first answer needs no question.
	runsAgainAnyway := c.invalidated && c.Kind == Read && !r.past.mustPreserveAnswer(c)
	return !(r.untouchedSinceCrash && runsAgainAnyway)
}

// followsPollInDoubt reports whether c repeats an earlier read of a polling loop whose answer has changed. The loop
// may now end sooner, and a later line would then wrongly receive the recorded answer of c.
func (r *reviewer) followsPollInDoubt(c *pastCall) bool {
	return slices.ContainsFunc(r.recordedCalls, func(earlier *pastCall) bool {
		isSameRead := earlier.Scope == c.Scope && earlier.address().digest() == c.address().digest()
		return isSameRead && earlier.position < c.position && r.factsOf(earlier).AnswerChanged && r.past.isPolledAgain(earlier)
	})
}
