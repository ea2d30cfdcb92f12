package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A host does not show whether a command has run. For commands, files and the other general-purpose modules, a resume therefore
// decides from the journal whether to repeat or skip a call (a task evaluated for one host and item).
//
// A decision is what the resume does with a call: an action, and a reason to show in the plan. A choice is the user's reply
// to a question: continue, or start over. A read is a read-only command, and its answer is its output.

// resumeGeneral returns the decision of the first step that applies. fresh has the tasks that make changes in this process.
func (w *pastWork) resumeGeneral(pc pastCall, fresh *freshChanges) resumption {
	// 1. The user has already chosen to start over at this call, or to use the new answer of this read.
	if choice := w.choiceAboutCall(pc); choice.Action == resume.StartOver || choiceRepeatsRead(choice) {
		return w.repeatCall(pc, choice.Decision)
	}
	// 2. A command does not run twice against the user's choice, or merely because its task was renamed.
	facts := w.historyOf(pc, fresh)
	if decision, applies := w.preventUnwantedRepeat(pc, facts.History); applies {
		return w.repeatOrSkipCall(pc, decision)
	}
	// 3. The arguments differ, but the work is the same. This does not matter if an earlier task makes a new change, or a block
	// has reverted the call's work.
	if isDueAnyway := facts.FollowsChange || facts.CleanedUp; !isDueAnyway {
		if r, applies := w.resumeWithOtherArguments(pc, facts.History); applies {
			return r
		}
	}
	// 4. The decision table of package resume, or the user's choice where that table asks, says to start over.
	decision := w.decideWithChoice(pc, facts.History, facts.labels) // The labels identify questions that were answered before.
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	// 5. The call was edited after its host or block was finished, and the user has not chosen to start over.
	if decision.Reason == resume.EditOfFinishedHost || decision.Reason == resume.EditOfFinishedBlock {
		return w.skipCall(pc, decision)
	}
	// 6. The call is simply finished, or is unfinished. Whatever it has done is reused, if that is still valid.
	r := w.resumeFromRecord(pc, facts.History, decision, fresh)
	r.decision = cmp.Or(r.decision, decision)
	return r
}

// resumeWithOtherArguments handles the two ways in which arguments can differ although the work is the same.
func (w *pastWork) resumeWithOtherArguments(pc pastCall, facts resume.History) (_ resumption, applies bool) {
	// The arguments use a read that has a new answer. If that gives the for_each another list, this is other work.
	choice, usesNewAnswer := w.choiceAboutUsedRead(pc.node, pc.host, pc.recorded.LastChange)
	isSameWork := usesNewAnswer && facts.Finished && pc.call.known() && !w.loopListMayHaveShifted(pc)
	if isSameWork && w.compareArguments(pc) != identity.Same {
		return w.resumeWithNewAnswer(pc, choice), true
	}
	// The item looks edited, but has only moved within its for_each. It is skipped, with the result from its old place.
	if facts.Edited {
		if result, hasMoved := w.resultOfMovedItem(pc); hasMoved {
			return resumption{decision: decisionWithoutChoice(resume.History{Finished: true}), skipped: true, result: result}, true
		}
	}
	return resumption{}, false
}

// resumeWithNewAnswer decides on a finished call whose arguments come from a repeated read. choice is about that read.
func (w *pastWork) resumeWithNewAnswer(pc pastCall, choice progress.Choice) resumption {
	_, hasRecordedArguments := pc.recorded.Identities[pc.call.item] // also true of a call that found nothing to change
	hasRun := hasRecordedArguments || pc.recorded.HasMade(pc.call.item)
	changesHost := pc.node.affectsLaterTasks() && !pc.isRead()
	switch {
	case !changesHost || !hasRun: // Running the call repeats no change, so it runs whatever the choice is, and is listed as finished.
		return w.repeatCall(pc, decisionWithoutChoice(resume.History{Finished: true}))
	case choice.Action == resume.Skip:
		return w.skipCall(pc, choice.Decision)
	}
	return w.repeatCall(pc, choice.Decision)
}

// resumeFromRecord reuses the recorded result or failure of a call, unless that record is out of date. Step 4 has not settled
// this for an unfinished call, because the table says "retry" for such a call whatever the other facts are.
func (w *pastWork) resumeFromRecord(pc pastCall, facts resume.History, decision resume.Decision, fresh *freshChanges) resumption {
	// What the user has done, an edit or a choice to start over, outdates every record.
	followsEdit := w.runbookEdited && facts.FollowsChange
	hasOtherArguments := facts.Edited
	if hasOtherArguments || followsEdit || w.callStartsOver(pc) {
		return w.repeatCall(pc, decision)
	}
	// Any other new change by an earlier task does so too, but not for an outcome that a block has handled, such as by a rescue.
	if r, isHandled := w.resumeInBlock(pc.node, pc.call, pc.scope, fresh); isHandled {
		return r
	}
	if facts.FollowsChange {
		return w.repeatCall(pc, decision)
	}
	return w.reuseResult(pc)
}
