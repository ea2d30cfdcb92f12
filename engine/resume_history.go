package engine

import (
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// resume.Decide chooses whether a call is skipped, runs again, or needs a question to the user. Its input is a set of facts,
// resume.History. This file collects the facts that follow from the journal and the runbook, and decides nothing itself.
//
// A call (pastCall) is a task evaluated for one host and item, together with its recorded progress.

// callFacts is the input of resume.Decide for one call.
type callFacts struct {
	resume.History
	// labels has a label for each question that the facts may raise, such as the digest of edited arguments. The user's
	// choice is stored with the label, and the question is not asked again while the label stays the same.
	labels questionLabels
}

// historyOf collects the facts about a call. fresh has the tasks that make changes in this process.
func (w *pastWork) historyOf(pc pastCall, fresh *freshChanges) callFacts {
	h := callFacts{labels: questionLabels{}}

	// 1. Has the call finished? One item of a loop may have, although its task has not.
	isLoop := pc.node.task.Items != nil
	h.Finished = pc.recorded.IsDone() || (isLoop && pc.hasMadeChange())

	// 2. Has the work before it changed?
	h.FollowsChange = w.followsNewChange(pc, fresh)

	// 3. Have its arguments changed? They count as edited whether a new result of another task or the user has changed them.
	h.Edited = w.newResultAltersArguments(pc)
	if pc.call.runs() && (w.runbookEdited || w.hasEditedSource(pc)) {
		w.addUserEdit(&h, pc, fresh)
	}

	// 4. May a rescue or always section have reverted it?
	if w.wasCleanedUp(pc) {
		h.Finished = true // It had finished, although its record was dropped with that of its failed block.
		h.CleanedUp = true
	}

	// 5. May it have prepared later work that runs again? For example, it has stopped a service whose data a later task converts.
	w.addPreparation(&h, pc)
	return h
}

// newResultAltersArguments reports whether the call gets other arguments from a task that runs again.
func (w *pastWork) newResultAltersArguments(pc pastCall) bool {
	if w.lateRetryAltersArguments(pc) { // That task had failed with keep_going, and is now retried.
		return true
	}
	// That task has printed the list of the call's for_each anew, so another item may now have the call's index.
	return w.loopListMayHaveShifted(pc) && w.compareArguments(pc) != identity.Same
}

// followsNewChange reports whether a task before the call has changed the host since the call ran, or is about to. The
// user's choice to start over counts as such a change.
func (w *pastWork) followsNewChange(pc pastCall, fresh *freshChanges) bool {
	n := pc.node
	// A run_once task is exempt, because it is not about the host that happened to run it.
	changedByEarlierResume := pc.recorded.IsDone() && !n.once() && !w.isStillValid(n, pc.host, pc.recorded.End)
	return changedByEarlierResume || w.callStartsOver(pc) || fresh.requiresRerun(w.book, n, pc.host, pc.scope)
}

// wasCleanedUp reports whether the call's block has failed and run its rescue or always section, and the call has not run
// again since.
func (w *pastWork) wasCleanedUp(pc pastCall) bool {
	return w.cleanedUp[pc.node.keyOn(pc.host)] && pc.hasNoRecord()
}

// hasFinishedHost reports whether the task is in a rolling block that had finished the host before the resume.
func (w *pastWork) hasFinishedHost(n *node, host string) bool {
	return n.block != nil && w.engine.finishedBefore(w.book, n.block, host)
}
