package replay

import (
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file turns the review of a Lua runbook's recorded calls into the list that the plan of a resume shows: which
// calls are skipped, are retried or start over, and which need a choice by the user.

// items lists the decisions for all changes, and for the reads that failed or are in doubt.
func (r *reviewer) items() (items []resume.Item) {
	for _, c := range r.calls {
		description, stillMade := r.described[c.address()]
		facts := *r.factsOf(c)
		differs := facts.AnswerChanged || facts.WorkReverted
		isRead := c.Kind == Read || c.Kind == Selection
		if isRead && facts.Finished && !differs {
			continue
		}
		item := resume.Item{Decision: r.shownDecision(c, facts), Work: description.Work, Host: description.Host}
		if !stillMade && item.Action != resume.Ask {
			continue
		}
		if !stillMade {
			item.Work = "a call that the script no longer makes"
		}
		if step := r.past.stepAround(c.Scope); step != "" {
			item.Work = step + ": " + item.Work
		}
		if differs && item.Action == resume.Ask { // a plan is stored, so it must not have text from the hosts
			item.Old, item.New = r.differenceOf(c)
			item.Work += r.remarks[c]
			item.KeepsOld = c.keepsOld
			item.OldLost = facts.AnswerChanged && r.firstAnswer(c) == ""
		}
		items = append(items, item)
	}
	return items
}

// shownDecision returns the decision that the plan shows for a call. It completes the facts with what the last dry run
// of the script has done with the call.
func (r *reviewer) shownDecision(c *pastCall, facts resume.History) resume.Decision {
	if c.fileChanged { // somebody has changed the file that the call wrote, so only the user's choice counts
		return resume.Decision{Action: r.choice.Action(), Reason: resume.WorkReverted}
	}
	if c.keepsFile { // the user has chosen to keep such a file
		return resume.Decision{Action: resume.Skip, Reason: resume.WorkReverted}
	}
	// An undo or an earlier resume may have marked the change for repetition, which the facts do not show.
	if c.Kind == Change && c.mustRepeat && !r.current.replays(c) {
		facts.Undone = c.undone
		facts.FollowsChange = true
	}
	if v := r.current.reached[c.address()]; v != nil && v.changes && r.actionFor(c) == resume.Skip {
		facts.OutputLost = true // the change runs again although no other fact requires that
	}
	return resume.Decide(facts, r.choice)
}

// differenceOf returns the first and the present result of a call, as a question to the user shows them.
func (r *reviewer) differenceOf(c *pastCall) (before, now string) {
	answer, first := r.presentAnswer(c), r.described[c.address()].First
	switch {
	case isEffect(answer.Value):
		return InEffect, NotInEffect
	case first.Value == "":
		return "(not stored on this controller)", answer.Text
	case first.Value == answer.Value: // somebody has restored the first value
		return "(changed by the run)", answer.Text
	}
	return first.Text, answer.Text
}

// describeOmitted names the remaining work that a dry run with a new answer leaves out, or returns "".
func (r *reviewer) describeOmitted(dry *dryRun) string {
	omitted := lists.Filter(r.current.remainingWork(), func(at address) bool { return dry.reached[at] == nil })
	if dry.failed() || len(dry.remainingWork()) >= len(r.current.remainingWork()) {
		return ""
	}
	names := lists.Map(omitted, func(at address) string { return r.described[at].Work })
	return " (with the new answer, the script omits " + humanize.Few(names, 3) + ")"
}

// updateRetries corrects the descriptions of failed calls that new answers have altered or removed.
func (r *reviewer) updateRetries(dry *dryRun) {
	before, after := r.current.remainingWork(), dry.remainingWork()
	for i, at := range before {
		c := r.past.calls[at]
		isRetry := c != nil && !r.factsOf(c).Finished
		isGone := !dry.failed() && dry.reached[at] == nil
		if !isRetry || !isGone {
			continue
		}
		switch {
		case len(before) == len(after): // the call at the same place has other arguments now
			r.described[at] = r.described[after[i]]
		case len(before) > len(after): // without a description, the call counts as no longer made
			delete(r.described, at)
		}
	}
}
