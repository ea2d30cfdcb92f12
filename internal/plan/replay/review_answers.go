package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// When a Lua runbook is resumed, the hosts may no longer be as the run left them. This file decides whether the script
// can still use the recorded result ("answer") of each call. It compares three values:
//   - the first answer, which the script received;
//   - the answer at the stop, which RecordAnswers read when the run stopped, and which shows the run's own changes;
//   - the present answer, which also shows what other people have changed since.
//
// For a call that declares a state, the answer is only InEffect or NotInEffect. A dry run executes the script without
// changes, to show what an answer leads to. r.current is the dry run with the decisions so far.

// reviewAnswers compares each finished call's present answer with its first answer, and decides what a difference
// means.
func (r *reviewer) reviewAnswers() {
	var changed []*pastCall
	for _, c := range r.calls {
		now, visited := r.presentAnswer(c).Value, r.current.reached[c.address()]
		hasDerivedAnswer := r.derived[c.address()].Value != "" // made from the recorded result, as for a list of guests
		switch {
		case now == "" || !r.factsOf(c).Finished:
		// The call was not checked or has failed, so there is nothing to compare.
		case c.keepsFile:
			// The user has already accepted that the file differs.
		case visited == nil && c.mustRepeat:
			// The recorded answer is invalid, and the script no longer reaches the call.
		case r.firstAnswer(c) == "":
			r.reviewLostAnswer(c)
		case visited != nil && !visited.replayed:
			// The call runs again anyway.
		case isEffect(now):
			r.reviewEffect(c)
		case hasDerivedAnswer: // guests are never looked up afresh, which would skip their identity check
			if now != r.firstAnswer(c) && !r.afterCrash {
				changed = append(changed, c)
			}
		case now == r.firstAnswer(c):
			r.reviewUnchangedAnswer(c)
		case visited != nil && visited.inFinishedStep && r.isResultOfStep(c):
			// The work that used the answer is finished.
		case r.isConditionOfRepeatedWork(c):
			r.addDecisions(c.decision(Retry, ""))
			r.current = r.dryRunWith()
		case r.afterCrash || r.isOwnChange(c) || r.isOnlyVolatile(c):
			// The difference is expected, so the first answer stays.
		case !c.mustRepeat && !c.redone && r.looksReverted(c):
			// The read is not repeated, and the script treats the present answer like the first one.
			r.reviewUnchangedAnswer(c)
		default:
			r.removeOwnChanges(c)
			changed = append(changed, c)
		}
	}
	r.reviewNewAnswers(changed)
}

// presentAnswer returns the zero Answer if the call was not checked again.
func (r *reviewer) presentAnswer(c *pastCall) Answer {
	if !r.needsAnswer[c.address()] {
		return Answer{}
	}
	if own, has := r.derived[c.address()]; has {
		return own
	}
	return r.present[c.address().digest()]
}

// firstAnswer returns "" if the answer is lost: it was secret, or is stored on another controller.
func (r *reviewer) firstAnswer(c *pastCall) string {
	if isEffect(r.presentAnswer(c).Value) {
		return InEffect
	}
	return r.described[c.address()].First.Value
}

func (r *reviewer) hasNewAnswer(c *pastCall) bool {
	now := r.presentAnswer(c).Value
	return now != "" && !isEffect(now) && now != r.firstAnswer(c)
}

// answerAtStop returns the answer that was recorded when the run stopped, or "".
func (r *reviewer) answerAtStop(c *pastCall) string { return r.log.valueOf(c.atStop) }

// isResultOfStep reports whether a read has served the work of its finished step, rather than the work after that step.
func (r *reviewer) isResultOfStep(c *pastCall) bool {
	step := r.past.stepAround(c.Scope)
	return slices.ContainsFunc(r.calls, func(other *pastCall) bool {
		return other.Kind == Change && !other.isMessage() && r.past.isInside(other.Scope, step)
	})
}

// laterChangesAffecting lists the later changes that may have altered the answer of a call.
func (r *reviewer) laterChangesAffecting(c *pastCall) []*pastCall {
	subject := r.described[c.address()].Reads
	if subject == "" {
		subject = r.machineOf(c)
	}
	return lists.Filter(r.calls, func(later *pastCall) bool {
		isChange := later.Kind != Read && later.Kind != Selection
		return isChange && later.position > c.position && later.On.alters(subject)
	})
}

// isOwnChange reports whether the run's own changes explain a new answer. If no answer at the stop confirms that, a
// later call must have declared a state of the same file or guest that is still in effect.
func (r *reviewer) isOwnChange(c *pastCall) bool {
	if r.presentAnswer(c).Value == r.answerAtStop(c) {
		return true
	}
	return c.On != Anything && slices.ContainsFunc(r.laterChangesAffecting(c), func(later *pastCall) bool {
		notSeenAtStop := r.answerAtStop(c) == "" || later.position > c.stopPosition
		return notSeenAtStop && later.On == c.On && r.presentAnswer(later).Value == InEffect
	})
}

// isConditionOfRepeatedWork reports whether a read only controls work that the resume repeats, as in "if the user is
// missing, add it". Such a read is a condition rather than a value to restore, so it runs again.
func (r *reviewer) isConditionOfRepeatedWork(c *pastCall) bool {
	repeatsWork := slices.ContainsFunc(r.current.remainingWork(), r.wasMadeBefore)
	if c.Kind != Read || !repeatsWork {
		return false
	}
	dry := r.dryRunWithPresentAnswers(c)
	hasNewError := dry.failed() && (!r.current.failed() || dry.err.Error() != r.current.err.Error())
	if hasNewError {
		return r.checksRepeatedChange(c, dry)
	}
	return r.skipsOnlyRepeatedWork(dry)
}

func (r *reviewer) wasMadeBefore(at address) bool { return r.past.calls[at] != nil }

// checksRepeatedChange reports whether a read has failed a dry run because it verifies a change that is yet to be
// repeated, as in "start the service, assert that it runs".
func (r *reviewer) checksRepeatedChange(read *pastCall, dry *dryRun) bool {
	work := dry.remainingWork()
	startsOver := read.mustRepeat || read.redone
	if !startsOver || dry.crashed || len(work) == 0 {
		return false
	}
	lastChange := r.past.calls[work[len(work)-1]]
	return lastChange != nil && lastChange.position < read.position
}

// skipsOnlyRepeatedWork reports whether a dry run makes fewer changes than r.current, but the same new ones.
func (r *reviewer) skipsOnlyRepeatedWork(dry *dryRun) bool {
	skipped := lists.Filter(r.callsMissedBy(dry), func(c *pastCall) bool { return c.Kind != Read })
	isUnfinished := func(c *pastCall) bool { return !r.factsOf(c).Finished }
	if len(skipped) > 1 && slices.ContainsFunc(skipped, isUnfinished) {
		return false // the condition guards several changes, and would leave them half done
	}
	isNew := func(at address) bool { return !r.wasMadeBefore(at) }
	before, after := r.current.remainingWork(), dry.remainingWork()
	return len(after) < len(before) && slices.Equal(lists.Filter(before, isNew), lists.Filter(after, isNew))
}
