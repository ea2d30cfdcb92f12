package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a run has executed `make-backup`, and has failed two tasks later. Should the resume execute the command again?
// The host cannot tell. For commands, files and the other general-purpose modules, the resume therefore looks at the journal.
//
// Each call (pc), which is a task evaluated for one host and item, goes through three stages:
//
//  1. Facts: what the journal says about the call, such as "finished" or "edited".
//  2. Decision: the action and reason that the plan shows, from resume.Decide ("the table"). In doubt, the user makes a choice.
//  3. Resumption: what the engine does. skipCall leaves the call out, and gives later tasks its recorded result. repeatCall
//     plans the call as in a new run, which changes nothing if, for example, a file is already correct.

// resumeByJournal handles three exceptions, and leaves all other calls to the table. fresh has the tasks that make new changes
// during this resume.
func (w *pastWork) resumeByJournal(pc pastCall, fresh *freshChanges) resumption {
	// The user has already chosen to start this call over, or has made a choice that needs this read or check again.
	if choice := w.choiceAboutCall(pc); choice.Action == resume.StartOver || choiceRepeatsRead(choice) {
		return w.repeatCall(pc, choice.Decision)
	}
	// The user has declined to repeat the command, or the command may have run under another task name.
	facts := w.collectFacts(pc, fresh)
	if decision, applies := w.preventUnwantedRepeat(pc, facts.History); applies {
		return w.repeatOrSkipCall(pc, decision)
	}
	// The call has other arguments now, but is still the same work.
	if r, applies := w.resumeWithOtherArguments(pc, facts.History); applies {
		return r
	}
	return w.resumeByTable(pc, facts, fresh)
}

// resumeWithOtherArguments handles a call whose arguments differ although the user has not edited the call itself.
func (w *pastWork) resumeWithOtherArguments(pc pastCall, facts resume.History) (_ resumption, applies bool) {
	// After a new change by an earlier task, or after the cleanup of its block, the call is due whatever its arguments are.
	if facts.FollowsChange || facts.CleanedUp {
		return resumption{}, false
	}
	// The call is "install VERSION", and the read-only command that supplies VERSION now prints v2 instead of v1.
	choice, usesNewAnswer := w.choiceAboutUsedRead(pc.node, pc.host, pc.recorded.LastChange)
	if usesNewAnswer && facts.Finished && w.isSameItemWithOtherArguments(pc) {
		return w.resumeWithNewAnswer(pc, choice), true
	}
	// The for_each has changed from ["a", "b"] to ["b"]. Item 0 looks edited, but "b" has already run as item 1.
	if facts.Edited {
		if result, hasMoved := w.resultOfMovedItem(pc); hasMoved {
			return resumption{decision: decisionForFinishedWork, skipped: true, result: result}, true
		}
	}
	return resumption{}, false
}

func (w *pastWork) isSameItemWithOtherArguments(pc pastCall) bool {
	return pc.call.known() && !w.loopListMayHaveShifted(pc) && w.compareArguments(pc) != identity.Same
}

// resumeWithNewAnswer lets the user's choice about the new output (v2) decide whether the call changes the host a second time.
func (w *pastWork) resumeWithNewAnswer(pc pastCall, choice progress.Choice) resumption {
	_, hasRecordedArguments := pc.recorded.Identities[pc.call.item] // They are recorded even if there was nothing to change.
	hasRun := hasRecordedArguments || pc.hasMadeChange()
	changesHost := pc.node.affectsLaterTasks() && !pc.isRead()
	switch {
	case !changesHost || !hasRun:
		// The call cannot make a second change, so it is planned again whatever the choice. The plan lists it as finished work.
		return w.repeatCall(pc, decisionForFinishedWork)
	case choice.Action == resume.Skip:
		return w.skipCall(pc, choice.Decision)
	}
	return w.repeatCall(pc, choice.Decision)
}

// resumeByTable follows the decision of the table, or the user's choice if the table is in doubt.
func (w *pastWork) resumeByTable(pc pastCall, facts callFacts, fresh *freshChanges) resumption {
	// An earlier resume may have asked the same question. Its choice to continue still applies if it was stored with the same
	// doubt ID. For an edit, the ID is the digest of the new arguments, so a second edit raises the question again.
	reason := decisionWithoutChoice(facts.History).Reason
	decision := w.decideWithChoice(pc, facts.History, facts.doubtIDs[reason])
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	// On a finished host, or for a command that has succeeded, an edit takes effect only if the user chooses to start over.
	if decision.Reason == resume.EditOfFinishedHost || decision.Reason == resume.EditedCommand {
		return w.skipCall(pc, decision)
	}
	r := w.resumeFromRecord(pc, facts.History, decision, fresh)
	r.decision = cmp.Or(r.decision, decision) // The table's decision is the default.
	r.retriedTask = facts.retriedTask
	return r
}

// resumeFromRecord keeps the progress that the journal has for a call, unless that record is out of date. An unfinished call
// can continue from its record, but an edited call must begin anew. The table says "retry" for both, so the facts decide here.
func (w *pastWork) resumeFromRecord(pc pastCall, facts resume.History, decision resume.Decision, fresh *freshChanges) resumption {
	// An edit, or a choice to start over, makes every record out of date.
	followsEdit := w.runbookEdited && facts.FollowsChange
	if facts.Edited || followsEdit || w.callStartsOver(pc) {
		return w.repeatCall(pc, decision)
	}
	// Otherwise the rules of blocks come first. For example, a failure that has led into a rescue section stays a failure.
	if r, decided := w.resumeInBlock(pc, fresh); decided {
		return r
	}
	if facts.FollowsChange {
		return w.repeatCall(pc, decision)
	}
	return w.reuseResult(pc)
}
