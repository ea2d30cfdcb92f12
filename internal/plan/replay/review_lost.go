package replay

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file handles reads whose first answer is missing, because it was secret or is stored on another controller.

// checksumOf gives Entry.Checksum.
func (l *Log) checksumOf(answer string) string {
	return resume.Checksum(strconv.FormatUint(l.Seed(), 10), answer)
}

// reviewLostAnswer handles a lost answer that the run may have altered. The present answer replaces it only if the record
// confirms that answer, or if a person chooses so.
func (r *reviewer) reviewLostAnswer(c *pastCall) {
	v, now := r.current.reached[c.address()], r.presentAnswer(c)
	if v == nil || v.inFinishedStep || !r.past.isAltered(c) {
		return
	}
	if isReadAfresh := c.mustRepeat && c.Kind == Read && !r.past.keepsAnswer(c); isReadAfresh && r.afterCrash {
		return
	}
	confirmed := r.isConfirmed(c)
	if !confirmed {
		if r.afterCrash && !r.cfg.Attended && r.choice == "" {
			return // handleLostResult refuses the resume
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

// isConfirmed reports whether the record shows that the present answer to a read is the first one. Without a checksum,
// that answer must lead to the recorded changes, and similar answers must not.
func (r *reviewer) isConfirmed(c *pastCall) bool {
	now := r.presentAnswer(c)
	if c.Checksum != "" {
		if same := c.Checksum == r.log.checksumOf(now.Comparable); !same || r.afterCrash {
			return same
		}
	}
	recordedIn := func(t *dryRun) int {
		return len(lists.Filter(r.calls, func(other *pastCall) bool { return t.reached[other.address()] != nil }))
	}
	blank, extended := r.dryRunWith(c.decision(Revised, now.Blank)), r.dryRunWith(c.decision(Revised, now.Extended))
	if blank.crashed || recordedIn(blank) >= recordedIn(r.current) {
		return false
	}
	isExact := recordedIn(extended) < recordedIn(r.current)
	if c.Checksum != "" { // a saved value may be the same only because somebody has reverted the run's work
		return isExact || slices.Equal(extended.remainingWork(), r.current.remainingWork())
	}
	return isExact && !slices.ContainsFunc(r.laterChangesAffecting(c), func(later *pastCall) bool {
		return later.Scope == c.Scope && r.isFinishedChange(later) && r.current.reached[later.address()] == nil
	})
}

// followsPollInDoubt reports whether c repeats an earlier read of a polling loop whose answer has changed. The loop
// may now end sooner, and a later line would then wrongly receive the recorded answer of c.
func (r *reviewer) followsPollInDoubt(c *pastCall) bool {
	return slices.ContainsFunc(r.calls, func(earlier *pastCall) bool {
		isSameRead := earlier.Scope == c.Scope && earlier.address().digest() == c.address().digest()
		return isSameRead && earlier.position < c.position && r.factsOf(earlier).AnswerChanged && r.past.isRepeatedLater(earlier)
	})
}
