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
// It does so for each call (pc), which is a task evaluated for one host and item. historyOf collects facts about the call, such
// as "finished" or "edited". The table in package resume turns the facts into a decision: an action, and the reason that the
// plan shows. Where the table is in doubt, the user makes a choice between continuing and starting over.
//
// The outcome is a resumption. repeatCall builds one that plans the call as in a new run. skipCall builds one that leaves the
// call out, and gives later tasks its recorded result.

// resumeGeneral says how to resume a call. It handles three exceptions, and leaves all other calls to the table. fresh has the
// tasks that make new changes during this resume.
func (w *pastWork) resumeGeneral(pc pastCall, fresh *freshChanges) resumption {
	// The user has already chosen to run this very call again.
	if choice := w.choiceAboutCall(pc); choice.Action == resume.StartOver || choiceRepeatsRead(choice) {
		return w.repeatCall(pc, choice.Decision)
	}
	// The user has declined to repeat the command, or the command may have run under another task name.
	facts := w.historyOf(pc, fresh)
	if decision, applies := w.preventUnwantedRepeat(pc, facts.History); applies {
		return w.repeatOrSkipCall(pc, decision)
	}
	// The call has other arguments now, but is still the same work.
	if r, applies := w.resumeWithOtherArguments(pc, facts.History); applies {
		return r
	}
	return w.resumeByTable(pc, facts, fresh)
}

// resumeWithOtherArguments handles two differences in arguments that are not edits of the call:
//   - The arguments use the output of a read-only command, and that command has given a new answer.
//   - The call's item has moved, as "b" does when for_each changes from ["a", "b"] to ["b"].
func (w *pastWork) resumeWithOtherArguments(pc pastCall, facts resume.History) (_ resumption, applies bool) {
	// After a new change by an earlier task, or after the cleanup of its block, the call is due whatever its arguments are.
	if facts.FollowsChange || facts.CleanedUp {
		return resumption{}, false
	}
	choice, usesNewAnswer := w.choiceAboutUsedRead(pc.node, pc.host, pc.recorded.LastChange)
	if usesNewAnswer && facts.Finished && w.isSameItemWithOtherArguments(pc) {
		return w.resumeWithNewAnswer(pc, choice), true
	}
	if facts.Edited {
		if result, hasMoved := w.resultOfMovedItem(pc); hasMoved {
			return resumption{decision: listedAsFinished(), skipped: true, result: result}, true
		}
	}
	return resumption{}, false
}

func (w *pastWork) isSameItemWithOtherArguments(pc pastCall) bool {
	return pc.call.known() && !w.loopListMayHaveShifted(pc) && w.compareArguments(pc) != identity.Same
}

// resumeWithNewAnswer handles a finished call whose arguments use a new answer. The user's choice about that answer applies to
// the call too, but only if running the call could change the host a second time. Any other call simply runs.
func (w *pastWork) resumeWithNewAnswer(pc pastCall, choice progress.Choice) resumption {
	_, hasRecordedArguments := pc.recorded.Identities[pc.call.item] // They are recorded even if there was nothing to change.
	hasRun := hasRecordedArguments || pc.recorded.HasMade(pc.call.item)
	changesHost := pc.node.affectsLaterTasks() && !pc.isRead()
	if couldChangeHostTwice := changesHost && hasRun; !couldChangeHostTwice {
		return w.repeatCall(pc, listedAsFinished())
	}
	if choice.Action == resume.Skip {
		return w.skipCall(pc, choice.Decision)
	}
	return w.repeatCall(pc, choice.Decision)
}

// listedAsFinished is the decision that the plan shows for ordinary finished work.
func listedAsFinished() resume.Decision {
	return decisionWithoutChoice(resume.History{Finished: true})
}

// resumeByTable follows the decision of the table, or the user's choice if the table is in doubt.
func (w *pastWork) resumeByTable(pc pastCall, facts callHistory, fresh *freshChanges) resumption {
	decision := w.decideWithChoice(pc, facts.History, facts.labels)
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	// On a finished host, or in a finished block, an edit takes effect only if the user chooses to start over.
	if decision.Reason == resume.EditOfFinishedHost || decision.Reason == resume.EditOfFinishedBlock {
		return w.skipCall(pc, decision)
	}
	r := w.resumeFromRecord(pc, facts.History, decision, fresh)
	r.decision = cmp.Or(r.decision, decision)
	return r
}

// resumeFromRecord reuses what a call has done so far, unless that record is out of date. It has to look at the facts again,
// because the table says "retry" for every unfinished call, even for an edited one.
func (w *pastWork) resumeFromRecord(pc pastCall, facts resume.History, decision resume.Decision, fresh *freshChanges) resumption {
	// An edit, or a choice to start over, makes every record out of date.
	followsEdit := w.runbookEdited && facts.FollowsChange
	if facts.Edited || followsEdit || w.callStartsOver(pc) {
		return w.repeatCall(pc, decision)
	}
	// Otherwise the rules of blocks come first. For example, a failure that has led into a rescue section stays a failure.
	if r, decided := w.resumeInBlock(pc.node, pc.call, pc.scope, fresh); decided {
		return r
	}
	if facts.FollowsChange {
		return w.repeatCall(pc, decision)
	}
	return w.reuseResult(pc)
}
