package replay

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resumed Lua runbook normally reuses the result ("answer") that each read first returned. This file handles a lost
// answer: one that was secret, or is stored on another controller. Reading again is not always safe. If the script has
// read a password, set a temporary one and then failed, it would later "restore" the temporary password.
//
// The present answer is therefore compared with a recorded checksum, or tested in dry runs. A dry run executes the
// script without making changes. If a variant of the answer (Blank or Extended) leads to other calls than in the dry
// run r.current, those calls use the answer.

// reviewLostAnswer handles a lost answer that the run may have altered. The present answer replaces it only if the record
// confirms that answer, or if a person chooses so. No choice lets the script pass on a value that the run has overwritten.
func (r *reviewer) reviewLostAnswer(c *pastCall) {
	visited, now := r.current.reached[c.address()], r.presentAnswer(c)
	if visited == nil || visited.inFinishedStep {
		return // the resume does not execute the read
	}
	if !r.past.isAltered(c) {
		return // the run has not changed the data, so reading it again is safe
	}
	// After a crash, a read that would run again even with its first answer needs no question.
	if isReadAfresh := c.mustRepeat && c.Kind == Read && !r.past.keepsAnswer(c); isReadAfresh && r.afterCrash {
		return
	}
	confirmed := r.isConfirmed(c)
	if !confirmed {
		nobodyChooses := !r.cfg.Attended && r.choice == noChoice
		if r.afterCrash && nobodyChooses {
			return // handleLostResult refuses the resume
		}
		if r.refusal == nil && r.isOverwritten(c) {
			d := r.described[c.address()]
			r.refusal = &OverwrittenError{Read: resume.Item{Work: d.Work, Host: d.Host}}
		}
		*r.factsOf(c) = resume.History{Finished: true, AnswerChanged: true}
	}
	switch {
	case r.followsPollInDoubt(c):
		r.addDecisions(c.decision(Retry, ""))
	case confirmed && c.Checksum != "" && !now.Secret:
		e := c.decision(Revised, now.Value)
		e.Checksum = c.Checksum // for the next controller
		r.addDecisions(e)
	default:
		r.usePresentAnswer(c)
	}
}

// followsPollInDoubt reports whether c repeats an earlier read of a polling loop whose answer has changed. The loop
// may now end sooner, and a later line would then wrongly receive the recorded answer of c.
func (r *reviewer) followsPollInDoubt(c *pastCall) bool {
	return slices.ContainsFunc(r.calls, func(earlier *pastCall) bool {
		isSameRead := earlier.Scope == c.Scope && earlier.address().digest() == c.address().digest()
		return isSameRead && earlier.position < c.position && r.factsOf(earlier).AnswerChanged && r.past.isRepeatedLater(earlier)
	})
}

// isConfirmed reports whether the record shows that the present answer to a read is the first one.
func (r *reviewer) isConfirmed(c *pastCall) bool {
	now, first := r.presentAnswer(c), r.log.recordedChecksum(c.Entry)
	switch {
	case first == "": // no checksum was recorded
		return r.isQuotedByRecordedCall(c)
	case first != r.log.checksumOf(now.Comparable):
		return false
	case r.afterCrash || first == r.log.recordedChecksum(c.atStop):
		return true // nobody has intervened, or the run had not changed the answer when it stopped
	}
	return r.isRevertHarmless(c)
}

// isRevertHarmless handles an answer that may be the same only because somebody has reverted the run's work. That is
// harmless if the script has used the answer in its recorded calls, and does not restore it later.
func (r *reviewer) isRevertHarmless(c *pastCall) bool {
	now := r.presentAnswer(c)
	withOtherText := r.dryRunWith(c.decision(Revised, now.Blank))
	withLongerText := r.dryRunWith(c.decision(Revised, now.Extended))
	recordDependsOnAnswer := !withOtherText.crashed && len(r.callsMissedBy(withOtherText)) > 0
	recordUsesExactText := len(r.callsMissedBy(withLongerText)) > 0
	restUsesExactText := !slices.Equal(withLongerText.remainingWork(), r.current.remainingWork())
	return recordDependsOnAnswer && (recordUsesExactText || !restUsesExactText)
}

// isQuotedByRecordedCall reports whether a recorded call had the whole present answer in an argument. A part, such as one
// field of a table, proves nothing about the rest. Neither does a known secret, which the digest of a call omits.
func (r *reviewer) isQuotedByRecordedCall(c *pastCall) bool {
	now := r.presentAnswer(c)
	whole := strings.TrimSpace(now.Whole)
	// If the script no longer makes one of its finished changes, the present answer may have led it another way.
	isDropped := func(later *pastCall) bool {
		return later.Scope == c.Scope && r.isFinishedChange(later) && r.current.reached[later.address()] == nil
	}
	if whole == "" || now.Secret || slices.ContainsFunc(r.laterChangesAffecting(c), isDropped) {
		return false
	}
	extended := r.dryRunWith(c.decision(Revised, now.Extended))
	if extended.failed() && !r.current.failed() { // A failed dry run misses calls that do not use the answer.
		return false
	}
	return slices.ContainsFunc(r.callsMissedBy(extended), func(user *pastCall) bool {
		return slices.ContainsFunc(r.described[user.address()].Arguments, func(text string) bool { return strings.Contains(text, whole) })
	})
}

// callsMissedBy lists the recorded calls that the script makes in the current dry run, but not in dry.
func (r *reviewer) callsMissedBy(dry *dryRun) []*pastCall {
	return lists.Filter(r.calls, func(c *pastCall) bool {
		return r.current.reached[c.address()] != nil && dry.reached[c.address()] == nil
	})
}

// OverwrittenError refuses a resume that would use the run's own value in place of a lost answer.
type OverwrittenError struct {
	// Read describes the call. Its secrets are not masked.
	Read resume.Item
}

func (e *OverwrittenError) Error() string {
	return "the run cannot be resumed: " + strings.TrimPrefix(e.Read.Host+": ", ": ") + e.Read.Work +
		" now reads a different value, which the run itself may have written. " +
		"The first value is not available, because it is secret or is stored on another controller. " +
		"Restore that value on the host, or resume on the controller that has it. If the present value is correct, start a new run"
}

// isOverwritten reports whether a lost answer is known to have changed, the run may be the cause, and the remaining work
// would pass the new value on.
func (r *reviewer) isOverwritten(c *pastCall) bool {
	now := r.presentAnswer(c)
	present := r.log.checksumOf(now.Comparable)
	differs := c.atStop.Altered // found when the run stopped; used if this controller lacks the first checksum
	if first := r.log.recordedChecksum(c.Entry); first != "" {
		differs = first != present
	}
	if atStop := r.log.recordedChecksum(c.atStop); atStop != "" && atStop != present {
		return false // Somebody else has changed the value since.
	}
	mayDiffer := c.afresh || r.described[c.address()].Volatile // the read is retried, or contains the time or random numbers
	if !differs || mayDiffer {
		return false
	}
	return r.passesAnswerOn(c) && r.isStableAnswer(c)
}

// passesAnswerOn reports whether the text of an answer becomes an argument of a remaining change. In that case, another
// text leads to as many changes, but not to the same ones.
func (r *reviewer) passesAnswerOn(c *pastCall) bool {
	now := r.presentAnswer(c)
	work := r.dryRunWith(c.decision(Revised, now.Value)).remainingWork()
	return slices.ContainsFunc([]string{now.Extended, now.Blank}, func(variant string) bool {
		other := r.dryRunWith(c.decision(Revised, variant)).remainingWork()
		return len(other) == len(work) && !slices.Equal(other, work)
	})
}

// isStableAnswer repeats a read. It reports false for an answer that differs every time, such as a new token.
func (r *reviewer) isStableAnswer(c *pastCall) bool {
	digest := c.address().digest()
	before := r.present[digest]
	delete(r.present, digest) // makes the dry run ask the host again
	r.executeDryRun(&dryRun{replaysAll: true}, nil)
	again, answered := r.present[digest]
	r.present[digest] = before
	return !answered || again.Value == before.Value
}
