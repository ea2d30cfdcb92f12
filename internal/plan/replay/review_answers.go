package replay

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file decides whether a resume can still use the recorded result ("answer") of each read. It compares three
// values: the first answer, which the script received; the answer when the run stopped; and the present answer.

// RecordAnswers repeats the reads of a run that has stopped, and keeps the answers on the controller.
func RecordAnswers(ctx context.Context, cfg Config, run RunTrial) error {
	r := newReviewer(cfg, run)
	r.selectCallsToRecheck()
	if len(r.needsAnswer) == 0 {
		return nil
	}
	r.executeDryRun(&dryRun{replaysAll: true, atStop: true}, nil)
	r.repeatCachedReads(ctx)
	for _, c := range r.calls {
		if sources := r.sources[c.address().digest()]; sources != "" {
			r.addDecisions(c.decision(Sources, sources))
		}
		if now := r.presentAnswer(c); now.Value != "" && !now.Unavailable {
			r.decided = append(r.decided, r.entryAtStop(c, now))
		}
	}
	r.log.cfg.Review.entries = r.decided
	return r.log.RecordReview(ctx)
}

// selectCallsToRecheck chooses the calls whose present answers are needed. After a crash, these are only the reads
// that a repeated change may depend on, and the changes that may be repeated.
func (r *reviewer) selectCallsToRecheck() {
	firstLost := slices.IndexFunc(r.calls, func(c *pastCall) bool { return c.Kind == Change && r.log.valueOf(c.Entry) == "" })
	nextChange := map[string]Kind{}       // by scope
	reads := map[string]map[string]bool{} // by scope, the digests up to that change
	for i, c := range slices.Backward(r.calls) {
		at := c.address()
		if c.Kind != Read || reads[c.Scope] == nil {
			nextChange[c.Scope] = c.Kind
			reads[c.Scope] = map[string]bool{}
		}
		lost := r.log.valueOf(c.Entry) == ""
		earlierPoll := !lost && reads[c.Scope][at.digest()] && r.past.isRepeatedLater(c)
		reads[c.Scope][at.digest()] = true
		needed := c.Kind == Read && (c.mustRepeat || nextChange[c.Scope] == Begun || lost)
		if c.Kind == Change || (c.Kind == Read && c.On == "") {
			followsLost := firstLost >= 0 && i >= firstLost
			needed = needed || c.mustRepeat || followsLost
		}
		if c.Kind != Begun && c.Kind != Failure && !earlierPoll && (needed || !r.afterCrash) {
			r.needsAnswer[at] = true
		}
	}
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

func (r *reviewer) differenceOf(c *pastCall) (before, now string) {
	answer, first := r.presentAnswer(c), r.described[c.address()].First
	switch {
	case isEffect(answer.Value):
		return InEffect, NotInEffect
	case first.Value == "":
		return "(not stored on this controller)", answer.Text
	case first.Value == answer.Value:
		return "(changed by the run)", answer.Text
	}
	return first.Text, answer.Text
}

// reviewAnswers compares each finished call's present answer with its first answer, and decides what a difference
// means.
func (r *reviewer) reviewAnswers() {
	var changed []*pastCall
	for _, c := range r.calls {
		now, v := r.presentAnswer(c).Value, r.current.reached[c.address()]
		switch {
		case now == "" || !r.factsOf(c).Finished || c.keepsFile:
		case v == nil && c.mustRepeat:
		case r.firstAnswer(c) == "":
			r.reviewLostAnswer(c)
		case v != nil && !v.replayed:
		case isEffect(now):
			r.reviewEffect(c)
		case r.derived[c.address()].Value != "": // guests are never looked up afresh, which would skip their identity check
			if now != r.firstAnswer(c) && !r.afterCrash {
				changed = append(changed, c)
			}
		case now == r.firstAnswer(c):
			r.reviewUnchangedAnswer(c)
		case v != nil && v.inFinishedStep && r.isResultOfStep(c):
		case r.isConditionOfRepeatedWork(c):
			r.addDecisions(c.decision(Retry, ""))
			r.current = r.dryRunWith()
		case r.afterCrash || r.isOwnChange(c) || r.isOnlyVolatile(c):
		case !c.mustRepeat && !c.redone && r.looksReverted(c):
			r.reviewUnchangedAnswer(c)
		default:
			r.removeOwnChanges(c)
			changed = append(changed, c)
		}
	}
	r.reviewNewAnswers(changed)
}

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
		unseen := r.answerAtStop(c) == "" || later.position > c.stopPosition
		return unseen && later.On == c.On && r.presentAnswer(later).Value == InEffect
	})
}

// reviewEffect checks whether somebody has reverted the state that a finished call declared.
func (r *reviewer) reviewEffect(c *pastCall) {
	if r.afterCrash || r.presentAnswer(c).Value == InEffect || r.answerAtStop(c) == NotInEffect {
		return
	}
	overwritten := slices.ContainsFunc(r.laterChangesAffecting(c), func(later *pastCall) bool {
		unseen := r.answerAtStop(c) == "" || later.position > c.stopPosition
		return unseen && later.On == c.On && !r.described[later.address()].Command
	})
	if !overwritten {
		r.noteReverted(c)
	}
}

// reviewUnchangedAnswer handles a read whose present answer equals its first answer. If the run had changed that data,
// somebody may have reverted the run's work.
func (r *reviewer) reviewUnchangedAnswer(c *pastCall) {
	v := r.current.reached[c.address()]
	inFinishedStep := v != nil && v.inFinishedStep
	if (c.mustRepeat || c.redone) && !inFinishedStep { // repeating the read loses no original value
		r.addDecisions(c.decision(Retry, ""))
		return
	}
	if stop := r.answerAtStop(c); r.afterCrash || stop == r.firstAnswer(c) || (stop == "" && !r.guardsFinishedWork(c)) {
		return
	}
	staysFinished := func(later *pastCall) bool {
		belongs := !inFinishedStep || r.past.isInside(later.Scope, r.past.stepAround(c.Scope))
		return belongs && r.isFinishedChange(later) && r.actionFor(later) == resume.Skip
	}
	changes := r.laterChangesAffecting(c)
	changedSinceStop := r.answerAtStop(c) != "" && len(changes) > 0 && changes[len(changes)-1].position > c.stopPosition
	if !changedSinceStop && slices.ContainsFunc(changes, staysFinished) {
		r.noteReverted(c)
	}
}

// guardsFinishedWork reports whether the script has made changes only because a read found something missing.
func (r *reviewer) guardsFinishedWork(c *pastCall) bool {
	found := r.described[c.address()].AsSuccess
	if found == "" {
		return false
	}
	t := r.dryRunWithResults([]Entry{c.decision(Revised, found)})
	isSkipped := func(later *pastCall) bool { return r.current.replays(later) && t.reached[later.address()] == nil }
	sameRest := t.failed() == r.current.failed() && slices.Equal(t.remainingWork(), r.current.remainingWork())
	return sameRest && slices.ContainsFunc(r.laterChangesAffecting(c), isSkipped)
}

func (r *reviewer) noteReverted(c *pastCall) {
	r.factsOf(c).WorkReverted = true
	if r.actionFor(c) == resume.StartOver {
		r.addDecisions(c.decision(Retry, ""))
		return
	}
	r.addDecisions(c.decision(AtStop, r.presentAnswer(c).Value)) // a later resume does not ask the same question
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
	t := r.dryRunWith(c.decision(Revised, r.presentAnswer(c).Value))
	after := t.remainingWork()
	if t.failed() && (!r.current.failed() || t.err.Error() != r.current.err.Error()) {
		precedes := func(at address) bool { return !isNew(at) && r.past.calls[at].position < c.position }
		checksRepeated := len(after) > 0 && precedes(after[len(after)-1])
		return (c.mustRepeat || c.redone) && checksRepeated && !t.crashed
	}
	skipped := lists.Filter(r.calls, func(other *pastCall) bool {
		at := other.address()
		return other.Kind != Read && r.current.reached[at] != nil && t.reached[at] == nil
	})
	halfDone := len(skipped) > 1 && slices.ContainsFunc(skipped, func(other *pastCall) bool {
		return !r.factsOf(other).Finished
	})
	return len(after) < len(before) && !halfDone && slices.Equal(lists.Filter(before, isNew), lists.Filter(after, isNew))
}

// reviewNewAnswers asks about the answers that alter the remaining work, alone or together.
func (r *reviewer) reviewNewAnswers(changed []*pastCall) {
	if len(changed) == 0 {
		return
	}
	tryAnswers := func(calls ...*pastCall) *dryRun {
		return r.dryRunWith(lists.Map(calls, func(c *pastCall) Entry { return c.decision(Revised, r.presentAnswer(c).Value) })...)
	}
	var doubts, harmless, kept []*pastCall
	for _, c := range changed {
		t := tryAnswers(c)
		saved := r.answerAtStop(c) != r.firstAnswer(c) && len(r.laterChangesAffecting(c)) > 0
		switch {
		case r.passesCheck(t):
			harmless = append(harmless, c)
		case r.altersWork(t) || (saved && t.failed() && len(t.remainingWork()) > 0): // a failing dry run shows only a part of the work
			doubts = append(doubts, c)
			r.remarks[c] = r.describeOmitted(t)
			if r.mayBeSavedValue(c, t) {
				kept = append(kept, c)
				c.keepsOld = true
			}
		case !saved && slices.Equal(t.remainingWork(), r.current.remainingWork()):
			harmless = append(harmless, c)
		}
	}
	if len(doubts) == 0 && r.altersWork(tryAnswers(changed...)) {
		doubts, harmless = changed, nil
	}
	for _, c := range doubts {
		facts := r.factsOf(c)
		*facts = resume.History{Finished: true, AnswerChanged: true}
		c.redone = false
	}
	if r.choice == resume.ChoiceContinue && len(doubts) > 0 {
		for _, c := range kept {
			r.keepFirstAnswer(c)
		}
		doubts = slices.DeleteFunc(doubts, func(c *pastCall) bool { return slices.Contains(kept, c) })
		r.keepFinished(tryAnswers(doubts...))
	}
	for _, c := range slices.Concat(doubts, harmless) { // a dry run cannot see what depends on the output of a change
		r.usePresentAnswer(c)
	}
	if len(doubts) > 0 {
		r.updateRetries(r.dryRunWith())
	}
}

func (r *reviewer) usePresentAnswer(c *pastCall) {
	if now := r.presentAnswer(c); now.Secret || now.Failed {
		r.addDecisions(c.decision(Retry, ""))
	} else {
		r.addDecisions(c.decision(Revised, now.Value))
	}
}

// passesCheck reports whether a dry run gets past a check that would stop the resume before its first change.
func (r *reviewer) passesCheck(t *dryRun) bool {
	return t.getsFurther(r.current) && len(r.current.remainingWork()) == 0
}

// altersWork reports whether the remaining work in the dry run t differs from that in r.current.
func (r *reviewer) altersWork(t *dryRun) bool {
	if r.passesCheck(t) {
		return false
	}
	replaced := r.replacedIn(t)
	remaining := lists.Filter(t.remainingWork(), func(at address) bool { return replaced[at] == nil })
	return t.failed() != r.current.failed() || !slices.Equal(remaining, r.current.remainingWork())
}

// replacedIn maps each change of a dry run to the finished change that it replaces: the same call with different
// arguments.
func (r *reviewer) replacedIn(t *dryRun) map[address]*pastCall {
	before, after := r.current.visitsByScope(), t.visitsByScope()
	if len(before) != len(after) {
		return nil
	}
	replaced := map[address]*pastCall{}
	for i, v := range after {
		old := before[i]
		a, b := r.described[old.address], r.described[v.address]
		samePlace := old.scope == v.scope && a.Function == b.Function && a.Machine == b.Machine
		wasChange := old.replayed && r.past.calls[old.address].Kind == Change
		if samePlace && wasChange && v.changes && t.reached[old.address] == nil && r.current.reached[v.address] == nil {
			replaced[v.address] = r.past.calls[old.address]
		}
	}
	return replaced
}

// keepFinished records the finished changes under the arguments that the present answers give them.
func (r *reviewer) keepFinished(t *dryRun) {
	replaced := r.replacedIn(t)
	for _, at := range t.remainingWork() {
		if old := replaced[at]; old != nil {
			r.recordUnder(at, old)
		}
	}
}

// recordUnder copies the result of the finished change old to the call at, so that this call counts as finished
// despite its different arguments.
func (r *reviewer) recordUnder(at address, old *pastCall) {
	e := Entry{Kind: Change, Scope: at.scope, Key: at.key, Value: r.log.valueOf(old.Entry), Tasks: old.Tasks, On: old.On}
	r.decided = append(r.decided, pendingEntry{Entry: e, private: old.File != ""})
	r.addDecisions(old.decision(Redo, ""), Entry{Kind: AtStop, Scope: at.scope, Key: at.key, Value: NotInEffect})
}
