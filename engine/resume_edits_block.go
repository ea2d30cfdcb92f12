package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// Suppose that a block has run the commands "stop", "convert" and "start", and that the user edits "convert" before a resume.
// Repeating only the edited command would convert the data of a running service. What happens depends on where "start" is:
//
//  1. In the block's rescue or always section. It is then known to be a cleanup, so "stop" runs again too.
//  2. In the body of a block that has a rescue section. It may or may not be a cleanup, so the user is asked about "convert".
//
// Only commands, files and the like (usesGeneralModule) record their arguments, so only their edits can be detected. A
// pastCall is a task (node) on one host and item, with its entry in the journal (recorded).

// isLaterTaskOfBlockEdited reports whether the user has edited a task ("convert") that follows preparation ("stop") in its
// block. The edited task must either change the host or have failed. Case 1 applies if the cleanup has also run, which the
// caller checks.
func (w *pastWork) isLaterTaskOfBlockEdited(preparation pastCall) bool {
	for _, later := range w.tasksOfBlock[preparation.node.handlingBlocks.Outermost()] {
		isLaterWork := later.index > preparation.node.index && later.usesGeneralModule() && !later.cleansUpAfter(preparation.node)
		if !isLaterWork {
			continue
		}
		for _, laterCall := range w.callsOf(later, preparation.call.host, w.originalResults()) {
			changesHost := later.affectsLaterTasks() && !laterCall.isRead()
			needsEarlierWork := changesHost || laterCall.recorded.Ending == progress.Failed
			if needsEarlierWork && w.compareArguments(laterCall) == identity.Different {
				return true
			}
		}
	}
	return false
}

// isInMiddleOfFinishedBlock detects case 2. edited is "convert", and the next two functions search for "stop" and "start".
func (w *pastWork) isInMiddleOfFinishedBlock(edited pastCall, fresh *freshChanges) bool {
	hasRescue := edited.node.handlingBlocks.Rescuer() != nil // A rescue shows that the tasks belong together.
	if !hasRescue || !w.mayAsk(edited.node) || !edited.isFinishedCommand() {
		return false
	}
	// There is nothing to ask if case 1 applies, or if the user has already chosen to start over.
	hasCleanedUp := w.cleanupRanAfter(edited.node, edited.host)
	if hasCleanedUp || w.callStartsOver(edited) {
		return false
	}
	return w.skipsEarlierCommandOfBlock(edited, fresh) && w.hasLaterChangeInBlock(edited.node, edited.host)
}

// skipsEarlierCommandOfBlock searches for "stop": a command that ran before the edited one, and that the resume would
// skip. It ignores a command whose `creates` or `unless` argument has shown that its work is still in effect.
//
// fresh has the tasks that this resume runs again. LastChange is a position in the journal.
func (w *pastWork) skipsEarlierCommandOfBlock(edited pastCall, fresh *freshChanges) bool {
	for _, earlier := range w.tasksOfBlock[edited.node.handlingBlocks.Outermost()] {
		if earlier.index >= edited.node.index || !earlier.usesGeneralModule() || fresh.has(earlier, edited.host) {
			continue
		}
		for _, preparation := range w.callsOf(earlier, edited.host, w.originalResults()) {
			ranBefore := preparation.isFinishedCommand() && preparation.recorded.LastChange < edited.recorded.LastChange
			if ranBefore && !w.guardShowedWorkInEffect(preparation) {
				return true
			}
		}
	}
	return false
}

// hasLaterChangeInBlock searches for "start": a later task of the block that has changed the host, other than by writing a file.
func (w *pastWork) hasLaterChangeInBlock(edited *node, host string) bool {
	return slices.ContainsFunc(w.tasksOfBlock[edited.handlingBlocks.Outermost()], func(later *node) bool {
		return later.index > edited.index && !later.writesFiles() && w.hasChanged(later, host)
	})
}
