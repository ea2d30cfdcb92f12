package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A host does not show whether a command has run. For commands, files and the other general-purpose modules, a resume therefore
// decides from the journal whether to repeat or skip a call (a task evaluated for one host and item). The first step that
// applies decides:
//
//  1. The user has already chosen to run this call again. It is repeated.
//  2. The command has run under another task name, or the user has chosen not to repeat it. See preventUnwantedRepeat.
//  3. The arguments differ, but the work is the same. See resumeWithOtherArguments.
//  4. The rules of package resume say to start over, so the call is repeated. Or it was edited after its host or block was
//     finished, so it is skipped unless the user starts over.
//  5. Otherwise the recorded result is reused, if it is still valid.
//
// A read is a read-only command, and its answer is its output.

// resumeGeneral goes through the five steps. fresh has the tasks that make changes in this process.
func (w *pastWork) resumeGeneral(pc pastCall, fresh *freshChanges) resumption {
	// Step 1.
	if choice := w.choiceAboutCall(pc); choice.Action == resume.StartOver || choiceRepeatsRead(choice) {
		return w.repeatCall(pc, choice.Decision)
	}
	// Step 2.
	facts := w.historyOf(pc, fresh)
	if decision, applies := w.preventUnwantedRepeat(pc, facts.History); applies {
		return w.repeatOrSkipCall(pc, decision)
	}
	// Step 3. The arguments do not matter if an earlier task makes a new change, or a block has reverted the call's work.
	if isDueAnyway := facts.FollowsChange || facts.CleanedUp; !isDueAnyway {
		if r, applies := w.resumeWithOtherArguments(pc, facts.History); applies {
			return r
		}
	}
	// Step 4.
	decision := w.decideWithChoice(pc, facts.History, facts.labels)
	editCameTooLate := decision.Reason == resume.EditOfFinishedHost || decision.Reason == resume.EditOfFinishedBlock
	if decision.Action == resume.StartOver || editCameTooLate {
		return w.repeatOrSkipCall(pc, decision)
	}
	// Step 5.
	r := w.resumeFromRecord(pc, facts.History, decision, fresh)
	r.decision = cmp.Or(r.decision, decision)
	return r
}

// resumeWithOtherArguments handles the two ways in which arguments can differ although the work is the same.
func (w *pastWork) resumeWithOtherArguments(pc pastCall, facts resume.History) (_ resumption, applies bool) {
	// The arguments use a read that has a new answer. If that gives the for_each another list, this is other work.
	choice, usesNewAnswer := w.choiceAboutUsedRead(pc)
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
	_, wasPerformed := pc.recorded.Identities[pc.call.item]
	hasRun := wasPerformed || pc.recorded.HasMade(pc.call.item)
	changesHost := pc.node.affectsLaterTasks() && !isRead(footprintOf(pc.call.args))
	switch {
	case !changesHost || !hasRun: // Running the call repeats no change, so the choice does not apply.
		return w.repeatCall(pc, decisionWithoutChoice(resume.History{Finished: true}))
	case choice.Action == resume.Skip:
		return w.skipCall(pc, choice.Decision)
	}
	return w.repeatCall(pc, choice.Decision)
}

// resumeFromRecord reuses the recorded result or failure of a call, unless that record is out of date.
func (w *pastWork) resumeFromRecord(pc pastCall, facts resume.History, decision resume.Decision, fresh *freshChanges) resumption {
	// What the user has done, an edit or a choice to start over, outdates every record.
	followsEdit := w.runbookEdited && facts.FollowsChange
	if facts.Edited || followsEdit || w.callStartsOver(pc) {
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
