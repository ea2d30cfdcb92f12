package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A Lua script has read "1.0" from a file, and has failed later. When it is resumed, the file says "1.1". These are the read's
// first answer and its present answer. This file records which of the two the resumed script gets.
//
// If the difference is harmless, the script gets the present answer. If it alters the remaining work, the read is a doubt, and
// the user must choose between continuing and starting over. The review is then made again, with that choice in r.choice.
// A dry run shows the effect of an answer: it executes the script without making changes.

// reviewNewAnswers decides about the reads whose answers have changed.
func (r *reviewer) reviewNewAnswers(changed []*pastCall) {
	if len(changed) == 0 {
		return
	}
	harmless, doubts := r.classifyNewAnswers(changed)
	// The user is asked about the doubts later. That choice decides whether such a read starts over, so reset startOverArranged.
	for _, c := range doubts {
		c.askAboutNewAnswer()
		c.startOverArranged = false
	}
	// Each doubt is updated to its present answer. The exception is a script that continues and still needs the first answer,
	// for example to restore a setting that it has overwritten.
	doubtsToUpdate := doubts
	if r.choice == resume.ChoiceContinue && len(doubts) > 0 {
		for _, c := range doubts {
			if c.keepsFirstAnswer {
				r.acceptAsOwnChange(c)
			}
		}
		doubtsToUpdate = lists.Filter(doubts, func(c *pastCall) bool { return !c.keepsFirstAnswer })
		// A finished "install 1.0" stays finished, although the present answers turn it into "install 1.1".
		r.skipReplacements(r.dryRunWithPresentAnswers(doubtsToUpdate...))
	}
	// Harmless answers are updated too, because the real run may use them in a branch that no dry run has taken.
	for _, c := range slices.Concat(doubtsToUpdate, harmless) {
		r.usePresentAnswer(c)
	}
	if len(doubtsToUpdate) > 0 {
		r.updateRetryDescriptions()
	}
}

// acceptAsOwnChange keeps a later resume from asking about the read again. A resume detects changes by others by comparing with
// AnswerAtStop, the read's answer when the run stopped, so the present answer is stored there. The script keeps its first answer.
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

// updateRetryDescriptions keeps the plan from announcing the retry of a failed "install 1.0" that the script no longer calls.
// It compares the changes that the script would make with the first answers and with the present ones.
func (r *reviewer) updateRetryDescriptions() {
	// A new dry run sees the answers that usePresentAnswer has just recorded. r.predictedResume was made before that.
	withPresentAnswers := r.dryRunWith()
	withFirstAnswers := r.predictedResume
	before, after := withFirstAnswers.plannedChanges(), withPresentAnswers.plannedChanges()
	for i, at := range before {
		recorded := r.past.calls[at]
		isRetry := recorded != nil && !recorded.facts.Finished
		isGone := !withPresentAnswers.failed() && withPresentAnswers.reached[at] == nil
		if !isRetry || !isGone {
			continue
		}
		switch {
		case len(after) == len(before): // Assume that the change at the same index, "install 1.1", has replaced the call.
			r.descriptions[at] = r.descriptions[after[i]]
		case len(after) < len(before): // Assume that the script omits the call.
			delete(r.descriptions, at)
		}
	}
}
