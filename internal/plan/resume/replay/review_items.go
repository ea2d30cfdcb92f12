package replay

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Before a Lua runbook is resumed, its plan lists what will become of the calls that have already run. An item of that
// list says, for example, that "deploy: host:run apt update" on pve1 is skipped because it has finished.
//
// This file builds the list. The review has already collected facts about each call, from which resume.Decide derives an
// action and a reason. It has also made r.predictedResume, an execution of the resumed script that changes nothing.

// reviewListing describes the decisions for the plan.
type reviewListing struct{ *reviewer }

// items returns the list, in the order of the calls. It also has items for parts of a call: the successful commands of an
// unfinished call (commandItems) and, at the end, the tasks within a call (reviewTasks).
func (r reviewListing) items() (items []resume.Item) {
	for _, c := range r.recordedCalls {
		items = append(items, c.commandItems...)
		if item, isListed := r.itemFor(c); isListed {
			items = append(items, item)
		}
	}
	for _, c := range r.predictedResume.callsByScope() {
		if c.reviewTasks != nil {
			items = append(items, c.reviewTasks()...)
		}
	}
	return items
}

func (r reviewListing) itemFor(c *pastCall) (item resume.Item, isListed bool) {
	changedOnHost := c.facts.AnswerChanged || c.facts.WorkReverted // what the call has read or written is different now
	if c.onlyReads() && c.facts.Finished && !changedOnHost {
		return resume.Item{}, false // there is nothing to say about a read that still holds
	}
	decision := r.shownDecision(c)
	asks := decision.Action == resume.Ask
	if !r.isStillMade(c) && !asks && !c.mattersIfReached() {
		return resume.Item{}, false
	}
	item = resume.Item{Decision: decision, Work: r.itemLabel(c), Host: r.describe(c).Host}
	if changedOnHost && asks { // host output may be secret, but a plan with a question is not stored
		item.Old, item.New = r.differenceOf(c)
		item.Work += c.omissionNote        // says what the script would omit with the new result
		item.KeepsOld = c.keepsFirstAnswer // if the user chooses to continue
		item.OldLost = c.facts.AnswerChanged && r.isFirstAnswerLost(c)
	}
	return item, true
}

// mattersIfReached reports whether a call is listed even though the script seems not to make it any more. The prediction
// guesses the output of commands, so the real run may take another branch and reach the call. That matters if the call would
// then repeat a change, or if it writes a file that the user has chosen to keep.
func (c *pastCall) mattersIfReached() bool { return c.repeatsIfReached || c.keepsFile }

// itemLabel names a call and its step.
func (r reviewListing) itemLabel(c *pastCall) string {
	label := "a call that the script no longer makes"
	if r.isStillMade(c) {
		label = r.describe(c).Label
	} else if c.mattersIfReached() {
		label = cmp.Or(strings.Join(c.Tasks, ", "), "an earlier change") + " (if the script reaches it)"
	}
	if step := r.past.stepAround(c.Scope); step != "" {
		return step + ": " + label
	}
	return label
}

// shownDecision returns the action and the reason that the plan shows for a call.
func (r reviewListing) shownDecision(c *pastCall) resume.Decision {
	switch {
	case c.fileInDoubt: // somebody has changed the file that the call wrote, so only the user's choice counts
		return resume.Decision{Action: r.choice.Action(), Reason: resume.WorkReverted}
	case c.keepsFile: // the user has already chosen to keep such a file
		return resume.Decision{Action: resume.Skip, Reason: resume.WorkReverted}
	}
	return resume.Decide(r.withOtherCausesOfRepeat(c), r.choice)
}

// withOtherCausesOfRepeat keeps the plan from saying "skip" about a change that runs again. The review's facts miss three
// causes of that. For each, the returned copy has the fact that explains it best to the user.
func (r reviewListing) withOtherCausesOfRepeat(c *pastCall) resume.History {
	facts := c.facts
	// An undo or an earlier resume has noted in the journal that the change must run again.
	if c.Kind == ChangeDone && c.invalidated && !r.predictedResume.reusesResultOf(c) {
		facts.Undone = c.undone
		facts.FollowsChange = true
	}
	// The prediction repeats a change that the review would skip. That happens when a recorded result is lost.
	predicted := r.predictedResume.reached[c.address()]
	if predicted != nil && predicted.wouldChange && r.actionFor(c) == resume.Skip {
		facts.OutputLost = true
	}
	// The prediction does not repeat the change, but the real run would do so in another branch.
	if c.repeatsIfReached && resume.Decide(facts, r.choice).Action == resume.Skip {
		facts.FollowsChange = true
	}
	return facts
}

// differenceOf returns the first and the present result of a call, as a question to the user shows them.
func (r reviewListing) differenceOf(c *pastCall) (before, now string) {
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
