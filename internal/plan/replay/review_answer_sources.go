package replay

import "github.com/pxrun/pxrun/internal/base/lists"

// Before a Lua runbook is resumed, each recorded call has up to three results ("answers"). This file looks them up:
//   - the first answer, which the script received;
//   - the answer at the stop, which RecordAnswers read when the run stopped, and which shows the run's own changes;
//   - the present answer, which also shows what other people have changed since.
//
// For a call that declares a state, such as the content of a file, an answer is only InEffect or NotInEffect.

// firstAnswer returns "" if the answer is lost.
func (r *reviewer) firstAnswer(c *pastCall) string {
	if declaresState := isStateVerdict(r.presentAnswer(c).Value); declaresState {
		return InEffect // the call has established its state
	}
	return r.describe(c).FirstAnswer.Value
}

// isFirstAnswerLost reports whether the first answer was secret, or is stored on another controller.
func (r *reviewer) isFirstAnswerLost(c *pastCall) bool { return r.firstAnswer(c) == "" }

// answerAtStop returns the answer that was recorded when the run stopped, or "".
func (r *reviewer) answerAtStop(c *pastCall) string { return r.log.valueOf(c.atStop) }

// hasAnswerAtStop is false if, for example, the run was killed or the host could not be reached.
func (r *reviewer) hasAnswerAtStop(c *pastCall) bool { return r.answerAtStop(c) != "" }

// presentAnswer returns the zero Answer if the call was not checked again. Calls with equal arguments share one answer
// from the host, unless they have an adjusted one.
func (r *reviewer) presentAnswer(c *pastCall) Answer {
	if !r.needsPresentAnswer[c.address()] {
		return Answer{}
	}
	if own, has := r.adjustedAnswers[c.address()]; has {
		return own
	}
	return r.hostAnswers[c.address().digest()]
}

// hasAdjustedAnswer reports whether the present answer was computed so that it leaves out the run's own changes. For
// example, a recorded list of guests is updated with the fields that other people have changed.
func (r *reviewer) hasAdjustedAnswer(call *pastCall) bool {
	return r.adjustedAnswers[call.address()].Value != ""
}

// hasNewAnswer reports whether a read returns other data now than at first.
func (r *reviewer) hasNewAnswer(c *pastCall) bool {
	now := r.presentAnswer(c).Value
	return now != "" && !isStateVerdict(now) && now != r.firstAnswer(c)
}

// mayHaveChangedDuringRun reports whether the run itself may have changed the data after reading it. That is ruled out if
// the read still gave its first answer at the stop.
func (r *reviewer) mayHaveChangedDuringRun(c *pastCall) bool {
	return r.answerAtStop(c) != r.firstAnswer(c) && len(r.laterChangesAffecting(c)) > 0
}

// hasChangedDuringRun also requires evidence: the answer at the stop is known.
func (r *reviewer) hasChangedDuringRun(c *pastCall) bool {
	return r.hasAnswerAtStop(c) && r.mayHaveChangedDuringRun(c)
}

// laterChangesAffecting lists the later changes that may have altered the answer of a call.
func (r *reviewer) laterChangesAffecting(c *pastCall) []*pastCall {
	subject := r.describe(c).Reads
	if subject == "" {
		subject = r.machineOf(c)
	}
	return lists.Filter(r.recordedCalls, func(later *pastCall) bool {
		return !later.onlyReads() && later.position > c.position && later.On.mayAlter(subject)
	})
}
