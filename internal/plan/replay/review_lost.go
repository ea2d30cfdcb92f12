package replay

import "slices"

// A resumed Lua runbook normally reuses the result ("answer") that each read first returned. This file handles a lost
// answer: one that was secret, or is stored on another controller. Reading again is not always safe. If the script has
// read a password, set a temporary one and then failed, it would later "restore" the temporary password. The rules are:
//  1. If the resume does not need the original data, or the run has not changed it, there is nothing to decide.
//  2. If the record confirms that the present answer equals the lost one, the present answer is used.
//  3. If the script would pass on a value that the run has overwritten, the resume is refused.
//  4. Otherwise the user is asked, and either choice uses the present answer.

// reviewLostAnswer applies these rules to one read.
func (r *reviewer) reviewLostAnswer(c *pastCall) {
	if !r.needsOriginalData(c) { // rule 1
		return
	}
	present := r.presentAnswer(c)
	confirmed := r.isConfirmed(c) // rule 2
	if !confirmed {
		nobodyChooses := !r.cfg.Attended && r.choice == noChoice
		if r.untouchedSinceCrash && nobodyChooses {
			return // an automatic resume cannot ask, so Call.Replay refuses it with ErrLost
		}
		r.refuseIfOverwritten(c) // rule 3; the refusal takes effect when the review has ended
		r.askAboutNewAnswer(c)   // rule 4
	}
	// The script gets the present answer. The cases differ only in how that is recorded.
	switch {
	case r.followsPollInDoubt(c):
		r.decideRetry(c) // nothing is recorded now; the resume reads the host
	case confirmed && c.Checksum != "" && !present.Secret:
		e := c.withAnswer(present.Value)
		e.Checksum = c.Checksum // with its checksum, so that yet another controller can confirm it
		r.addDecisions(e)
	default:
		r.usePresentAnswer(c)
	}
}

// needsOriginalData reports whether the resume depends on data that the run may have changed after reading it.
func (r *reviewer) needsOriginalData(c *pastCall) bool {
	executesRead := r.predictedResume.reaches(c) && !r.isInCompletedStep(c)
	if !executesRead || !r.past.runMayHaveOverwritten(c) {
		return false
	}
	// The resume after a crash should go on unattended, so a read that would run again even with its first answer needs no question.
	runsAgainAnyway := c.invalidated && c.Kind == Read && !r.past.mustPreserveAnswer(c)
	return !(r.untouchedSinceCrash && runsAgainAnyway)
}

// followsPollInDoubt reports whether c repeats an earlier read of a polling loop whose answer has changed. Equal reads are
// matched by their count. If a loop of two rounds now ends after one, an equal read after the loop would wrongly get the
// answer that was recorded for round two.
func (r *reviewer) followsPollInDoubt(c *pastCall) bool {
	return slices.ContainsFunc(r.recordedCalls, func(earlier *pastCall) bool {
		isSameRead := earlier.Scope == c.Scope && earlier.address().digest() == c.address().digest()
		return isSameRead && earlier.position < c.position && r.factsOf(earlier).AnswerChanged && r.past.isPolledAgain(earlier)
	})
}
