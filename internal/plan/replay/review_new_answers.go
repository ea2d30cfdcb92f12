package replay

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file handles the reads of a resumed Lua runbook whose result ("answer") somebody has changed since the run
// stopped. For example, the script has read a version from a file, and the file now has another version.
//
// A dry run executes the script with the new answer, without making changes. It is compared with r.current, the dry run
// with the recorded answers. If the changes that remain to be made differ, the user must choose how to resume.

// reviewNewAnswers asks about the answers that alter the remaining work, alone or together.
func (r *reviewer) reviewNewAnswers(changed []*pastCall) {
	if len(changed) == 0 {
		return
	}
	answers := r.classifyNewAnswers(changed)
	doubts := answers.doubts
	for _, c := range doubts {
		*r.factsOf(c) = resume.History{Finished: true, AnswerChanged: true}
		c.redone = false // startOver must consider the call again, with these facts
	}
	if r.choice == resume.ChoiceContinue && len(doubts) > 0 {
		for _, c := range answers.savedValues {
			r.keepFirstAnswer(c)
		}
		doubts = slices.DeleteFunc(doubts, func(c *pastCall) bool { return slices.Contains(answers.savedValues, c) })
		r.keepFinished(r.dryRunWithPresentAnswers(doubts...))
	}
	// Harmless answers are replaced too, because a dry run cannot see what depends on the output of a change.
	for _, c := range slices.Concat(doubts, answers.harmless) {
		r.usePresentAnswer(c)
	}
	if len(doubts) > 0 {
		r.updateRetries(r.dryRunWith())
	}
}

// newAnswers groups the reads whose answers have changed. A read in none of the lists keeps its first answer.
type newAnswers struct {
	harmless    []*pastCall // get the present answer without a question
	doubts      []*pastCall // need a choice
	savedValues []*pastCall // the doubts that keep their first answer if the user chooses to continue
}

// classifyNewAnswers tries each new answer in a dry run. For a doubt, it also notes the details of the question.
func (r *reviewer) classifyNewAnswers(changed []*pastCall) (answers newAnswers) {
	for _, c := range changed {
		dry := r.dryRunWithPresentAnswers(c)
		mayBeOverwritten := r.answerAtStop(c) != r.firstAnswer(c) && len(r.laterChangesAffecting(c)) > 0
		// A dry run that fails halfway hides the rest of the script, which might restore the overwritten value.
		failsHalfway := dry.failed() && len(dry.remainingWork()) > 0
		switch {
		case r.passesCheck(dry):
			answers.harmless = append(answers.harmless, c)
		case r.altersWork(dry) || (mayBeOverwritten && failsHalfway):
			answers.doubts = append(answers.doubts, c)
			r.remarks[c] = r.describeOmitted(dry)
			if r.mayBeSavedValue(c, dry) {
				answers.savedValues = append(answers.savedValues, c)
				c.keepsOld = true
			}
		case !mayBeOverwritten && slices.Equal(dry.remainingWork(), r.current.remainingWork()):
			answers.harmless = append(answers.harmless, c)
		}
	}
	if len(answers.doubts) == 0 && r.altersWork(r.dryRunWithPresentAnswers(changed...)) {
		return newAnswers{doubts: changed} // the answers only matter together, as in "if a and b"
	}
	return answers
}

func (r *reviewer) dryRunWithPresentAnswers(calls ...*pastCall) *dryRun {
	return r.dryRunWith(lists.Map(calls, func(c *pastCall) Entry { return c.decision(Revised, r.presentAnswer(c).Value) })...)
}

// usePresentAnswer replaces the recorded answer. A secret or an error is not stored, so such a read runs again instead.
func (r *reviewer) usePresentAnswer(c *pastCall) {
	if now := r.presentAnswer(c); now.Secret || now.Failed {
		r.addDecisions(c.decision(Retry, ""))
	} else {
		r.addDecisions(c.decision(Revised, now.Value))
	}
}

// passesCheck reports whether a dry run gets past a check that would stop the resume before its first change.
func (r *reviewer) passesCheck(dry *dryRun) bool {
	return dry.getsFurther(r.current) && len(r.current.remainingWork()) == 0
}

// altersWork reports whether the remaining work in a dry run differs from that in r.current.
func (r *reviewer) altersWork(dry *dryRun) bool {
	if r.passesCheck(dry) {
		return false
	}
	replaced := r.replacedIn(dry)
	remaining := lists.Filter(dry.remainingWork(), func(at address) bool { return replaced[at] == nil })
	return dry.failed() != r.current.failed() || !slices.Equal(remaining, r.current.remainingWork())
}

// replacedIn maps each change of a dry run to the finished change that it replaces: the same call with different
// arguments.
func (r *reviewer) replacedIn(dry *dryRun) map[address]*pastCall {
	before, after := r.current.visitsByScope(), dry.visitsByScope()
	if len(before) != len(after) {
		return nil // the calls cannot be paired by their order
	}
	replaced := map[address]*pastCall{}
	for i, v := range after {
		old := before[i]
		a, b := r.described[old.address], r.described[v.address]
		samePlace := old.scope == v.scope && a.Function == b.Function && a.Machine == b.Machine
		wasChange := old.replayed && old.source.Kind == Change
		swapped := dry.reached[old.address] == nil && r.current.reached[v.address] == nil
		if samePlace && wasChange && v.changes && swapped {
			replaced[v.address] = cmp.Or(r.past.calls[old.address], old.source)
		}
	}
	return replaced
}

// keepFinished records the finished changes under the arguments that the present answers give them.
func (r *reviewer) keepFinished(dry *dryRun) {
	replaced := r.replacedIn(dry)
	for _, at := range dry.remainingWork() {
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
	// The old record no longer counts. The new call never ran, so a later resume must not take its state for reverted.
	r.addDecisions(old.decision(Redo, ""), Entry{Kind: AtStop, Scope: at.scope, Key: at.key, Value: NotInEffect})
}

// keepFirstAnswer accepts the present answer as the run's own work, so that a later resume does not ask again.
func (r *reviewer) keepFirstAnswer(c *pastCall) {
	if now := r.presentAnswer(c); !now.Secret {
		r.addDecisions(c.decision(AtStop, now.Value))
	}
}
