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
// The variables are named after this example. A pastCall is a call together with its entry in the journal. Only the tasks of general
// modules, such as commands and files, record their arguments there.

// isLaterTaskOfBlockEdited reports whether a later task of stop's block was edited, and needs stop's work. If the block
// has also cleaned up, that is case 1.
func (w *pastWork) isLaterTaskOfBlockEdited(stop pastCall) bool {
	for _, later := range w.tasksOfBlock[stop.node.handlingBlocks.Outermost()] {
		isLaterWork := later.index > stop.node.index && later.usesGeneralModule() && !later.cleansUpAfter(stop.node)
		if !isLaterWork {
			continue
		}
		for _, convert := range w.callsOf(later, stop.call.host, w.originalResults()) {
			changesHost := later.affectsLaterTasks() && !convert.isRead()
			needsEarlierWork := changesHost || convert.recorded.Ending == progress.Failed
			if needsEarlierWork && w.compareArguments(convert) == identity.Different {
				return true
			}
		}
	}
	return false
}

// isInMiddleOfFinishedBlock detects case 2. fresh has the tasks that make changes in this process.
func (w *pastWork) isInMiddleOfFinishedBlock(convert pastCall, fresh *freshChanges) bool {
	hasRescue := convert.node.handlingBlocks.Rescuer() != nil // A rescue shows that the tasks belong together.
	if !hasRescue || !w.mayAsk(convert.node) || !convert.isFinishedCommand() {
		return false
	}
	hasCleanedUp := w.cleanupRanAfter(convert.node, convert.host) // That is case 1.
	if hasCleanedUp || w.callStartsOver(convert) {
		return false
	}
	return w.skipsEarlierCommandOfBlock(convert, fresh) && w.hasLaterChangeInBlock(convert.node, convert.host)
}

// skipsEarlierCommandOfBlock looks for "stop": a command that ran before convert, and that the resume does not repeat. It ignores a
// command whose guard (creates or unless) has shown that its work is still in effect.
func (w *pastWork) skipsEarlierCommandOfBlock(convert pastCall, fresh *freshChanges) bool {
	for _, earlier := range w.tasksOfBlock[convert.node.handlingBlocks.Outermost()] {
		if earlier.index >= convert.node.index || !earlier.usesGeneralModule() || fresh.has(earlier, convert.host) {
			continue
		}
		for _, stop := range w.callsOf(earlier, convert.host, w.originalResults()) {
			ranBefore := stop.isFinishedCommand() && stop.recorded.LastChange < convert.recorded.LastChange
			if ranBefore && !w.guardShowedWorkInEffect(stop) {
				return true
			}
		}
	}
	return false
}

// hasLaterChangeInBlock looks for "start": a change after convert that may have reverted "stop". Writing a file does not count.
func (w *pastWork) hasLaterChangeInBlock(convert *node, host string) bool {
	return slices.ContainsFunc(w.tasksOfBlock[convert.handlingBlocks.Outermost()], func(start *node) bool {
		return start.index > convert.index && !start.writesFiles() && w.hasChanged(start, host)
	})
}
