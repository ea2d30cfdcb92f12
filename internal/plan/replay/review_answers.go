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
		switch {
		case now == "" || !r.factsOf(c).Finished || c.keepsFile:
		// There is nothing to compare.
		case visited == nil && c.mustRepeat:
			// The recorded answer is invalid, and the script no longer reaches the call.
		case r.firstAnswer(c) == "":
			r.reviewLostAnswer(c)
		case visited != nil && !visited.replayed:
			// The call runs again anyway.
		case isEffect(now):
			r.reviewEffect(c)
		case r.derived[c.address()].Value != "": // guests are never looked up afresh, which would skip their identity check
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
			r.reviewUnchangedAnswer(c)
		default:
			r.removeOwnChanges(c)
			changed = append(changed, c)
		}
	}
	r.reviewNewAnswers(changed)
}

func (r *reviewer) presentAnswer(c *pastCall) Answer {
	if !r.needsAnswer[c.address()] {
		return Answer{}
	}
	if own, has := r.derived[c.address()]; has {
		return own
	}
	return r.present[c.address().digest()]
}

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
		return other.Kind == Change && other.On != People && r.past.isInside(other.Scope, step)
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

// isConditionOfRepeatedWork reports whether the present answer only skips changes that the run has begun before, or
// fails the check of a change that is repeated. Such a read is a condition rather than a value to restore, so it runs
// again.
func (r *reviewer) isConditionOfRepeatedWork(c *pastCall) bool {
	isNew := func(at address) bool { return r.past.calls[at] == nil }
	before := r.current.remainingWork()
	if c.Kind != Read || len(lists.Filter(before, isNew)) == len(before) {
		return false
	}
	dry := r.dryRunWith(c.decision(Revised, r.presentAnswer(c).Value))
	after := dry.remainingWork()
	hasNewError := dry.failed() && (!r.current.failed() || dry.err.Error() != r.current.err.Error())
	if hasNewError {
		precedes := func(at address) bool { return !isNew(at) && r.past.calls[at].position < c.position }
		checksRepeated := len(after) > 0 && precedes(after[len(after)-1])
		return (c.mustRepeat || c.redone) && checksRepeated && !dry.crashed
	}
	skipped := lists.Filter(r.calls, func(other *pastCall) bool {
		at := other.address()
		return other.Kind != Read && r.current.reached[at] != nil && dry.reached[at] == nil
	})
	halfDone := len(skipped) > 1 && slices.ContainsFunc(skipped, func(other *pastCall) bool {
		return !r.factsOf(other).Finished
	})
	return len(after) < len(before) && !halfDone && slices.Equal(lists.Filter(before, isNew), lists.Filter(after, isNew))
}
