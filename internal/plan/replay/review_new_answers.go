package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Somebody may change what a Lua script has read before the script is resumed: a file now has another version, say. This
// file acts on such new results ("answers") of reads, after classifyNewAnswers has grouped them:
//  1. A harmless new answer replaces the first one without a question.
//  2. An answer that alters the remaining work is a doubt. The user must choose, and the new answer is then used.
//  3. If the choice is to continue, finished changes stay finished even if the new answer gives them other arguments.
//  4. As an exception to rule 2, continuing keeps the first answer of a saved value, as in "read a setting, overwrite it,
//     restore it".

// reviewNewAnswers applies these rules to the reads whose answers have changed.
func (r *reviewer) reviewNewAnswers(changed []*pastCall) {
	if len(changed) == 0 {
		return
	}
	answers := r.classifyNewAnswers(changed)
	doubts := answers.doubts
	for _, c := range doubts {
		r.askAboutNewAnswer(c)
		c.startsOver = false // an earlier part of the review may have set this, but now the user decides
	}
	if r.choice == resume.ChoiceContinue && len(doubts) > 0 {
		for _, c := range answers.savedValues {
			r.acceptAsOwnChange(c)
		}
		doubts = slices.DeleteFunc(doubts, func(c *pastCall) bool { return slices.Contains(answers.savedValues, c) })
		r.skipReplacements(r.dryRunWithPresentAnswers(doubts...))
	}
	// An answer may only seem harmless: a dry run guesses the output of commands, so the real run may take another branch and
	// use the answer there. It must then be up to date.
	for _, c := range slices.Concat(doubts, answers.harmless) {
		r.usePresentAnswer(c)
	}
	if len(doubts) > 0 {
		withDecisionsSoFar := r.dryRunWith()
		r.updateRetries(withDecisionsSoFar)
	}
}

// acceptAsOwnChange records the present answer as if the run had left it behind when it stopped. The script keeps its
// first answer, and a later resume does not ask again.
func (r *reviewer) acceptAsOwnChange(c *pastCall) {
	if now := r.presentAnswer(c); !now.Secret {
		r.addDecisions(c.amendment(AnswerAtStop, now.Value))
	}
}

// usePresentAnswer replaces the recorded answer. A secret or an error is not stored, so such a read runs again instead.
func (r *reviewer) usePresentAnswer(c *pastCall) {
	if now := r.presentAnswer(c); now.Secret || now.Failed {
		r.decideRetry(c)
	} else {
		r.addDecisions(c.withAnswer(now.Value))
	}
}

// updateRetries corrects how the plan describes the failed calls that new answers have altered or removed. It compares
// two executions of the script that change nothing: dry has the new answers, and r.predictedResume still has the first ones.
func (r *reviewer) updateRetries(dry *dryRun) {
	before, after := r.predictedResume.plannedChanges(), dry.plannedChanges()
	for i, at := range before {
		c := r.past.calls[at]
		isRetry := c != nil && !r.factsOf(c).Finished
		isGone := !dry.failed() && dry.reached[at] == nil
		if !isRetry || !isGone {
			continue
		}
		// The number of changes suggests what has become of the call. If there are more now, its old description stays.
		switch {
		case len(before) == len(after): // the call at the same place has other arguments now
			r.descriptions[at] = r.descriptions[after[i]]
		case len(before) > len(after): // without a description, the call counts as no longer made
			delete(r.descriptions, at)
		}
	}
}
