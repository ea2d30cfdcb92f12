package replay

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file turns the review of a Lua runbook's recorded calls into the list that the plan of a resume shows: which
// calls are skipped, are retried or start over, and which need a choice by the user. The list omits:
//   - reads that have succeeded and whose result ("answer") is not in doubt;
//   - calls that the script no longer makes, unless they need a choice, may run again, or write a kept file.

// items returns that list, in the order of the calls.
func (r *reviewer) items() (items []resume.Item) {
	for _, c := range r.recordedCalls {
		facts := *r.factsOf(c)
		hostDiffers := facts.AnswerChanged || facts.WorkReverted
		if c.onlyReads() && facts.Finished && !hostDiffers {
			continue
		}
		decision := r.shownDecision(c, facts)
		asks := decision.Action == resume.Ask
		description, stillMade := r.descriptions[c.address()]
		mayStillMatter := asks || c.mayRepeat || c.keepsFile
		if !stillMade && !mayStillMatter {
			continue
		}
		item := resume.Item{Decision: decision, Work: r.itemLabel(c), Host: description.Host}
		if hostDiffers && asks { // host output may be secret, but a plan with a question is not stored
			item.Old, item.New = r.differenceOf(c)
			item.Work += r.omissionNotes[c]    // says what the script would omit with the new answer
			item.KeepsOld = c.keepsFirstAnswer // if the user chooses to continue
			item.OldLost = facts.AnswerChanged && r.isFirstAnswerLost(c)
		}
		items = append(items, item)
	}
	return items
}

// itemLabel names a call and its step, as in "deploy: host:run apt update".
func (r *reviewer) itemLabel(c *pastCall) string {
	label := "a call that the script no longer makes"
	if description, stillMade := r.descriptions[c.address()]; stillMade {
		label = description.Label
	} else if c.mayRepeat || c.keepsFile {
		label = cmp.Or(strings.Join(c.Tasks, ", "), "an earlier change") + " (if the script reaches it)"
	}
	if step := r.past.stepAround(c.Scope); step != "" {
		return step + ": " + label
	}
	return label
}

// shownDecision returns the action and the reason that the plan shows for a call. The facts have only the findings of this
// review. If r.predictedResume, a dry run of the resume, makes a change again for another reason, that reason is added here.
// It goes into a copy of the facts, as the fact whose explanation fits best.
func (r *reviewer) shownDecision(c *pastCall, facts resume.History) resume.Decision {
	if c.fileInDoubt { // somebody has changed the file that the call wrote, so only the user's choice counts
		return resume.Decision{Action: r.choice.Action(), Reason: resume.WorkReverted}
	}
	if c.keepsFile { // the user has already chosen to keep such a file
		return resume.Decision{Action: resume.Skip, Reason: resume.WorkReverted}
	}
	// An undo or an earlier resume may have marked the change for repetition, which the facts do not show.
	if c.Kind == ChangeDone && c.invalidated && !r.predictedResume.reusesResultOf(c) {
		facts.Undone = c.undone
		facts.FollowsChange = true
	}
	if v := r.predictedResume.reached[c.address()]; v != nil && v.wouldChange && r.actionFor(c) == resume.Skip {
		facts.OutputLost = true // a lost result is the only remaining reason to make a change again
	}
	if c.mayRepeat && resume.Decide(facts, r.choice).Action == resume.Skip {
		facts.FollowsChange = true // the real run may take another branch than the prediction, and repeat the change there
	}
	return resume.Decide(facts, r.choice)
}

// differenceOf returns the first and the present result of a call, as a question to the user shows them.
func (r *reviewer) differenceOf(c *pastCall) (before, now string) {
	answer, first := r.presentAnswer(c), r.describe(c).FirstAnswer
	switch {
	case isStateVerdict(answer.Value): // the call declares a state, such as a file's content, and reads no data
		return InEffect, NotInEffect
	case first.Value == "":
		return "(not stored on this controller)", answer.Text
	case first.Value == answer.Value: // the script read A, the run changed it to B, and somebody has restored A
		return "(changed by the run)", answer.Text
	}
	return first.Text, answer.Text
}
