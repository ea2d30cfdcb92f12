package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// Suppose that a block has the commands "stop", "convert" and "start", and that the user edits "convert" before a resume.
// Repeating only the edited command would convert the data of a running service. There are two cases:
//
//  1. The block's rescue or always section has cleaned up, and so has reverted "stop". Then "stop" must run again too.
//  2. The block has run on, so "start" has reverted "stop". The user is asked before "convert" runs again.
//
// This file detects both for historyOf. A pastCall is a task evaluated for one host and item, with its record in the journal.
// w.tasksOfBlock lists the tasks of each outermost block. Only general tasks, such as commands and files, record their arguments.

// isBlockEdited serves case 1, with pc as "stop". It reports whether a later task of the block was edited, and needs pc's work.
func (w *pastWork) isBlockEdited(pc pastCall) bool {
	for _, later := range w.tasksOfBlock[pc.node.handlingBlocks.Outermost()] {
		isLaterWork := later.index > pc.node.index && later.usesGeneralModule() && !later.cleansUpAfter(pc.node)
		if !isLaterWork {
			continue
		}
		for _, other := range w.callsOf(later, pc.call.host, w.originalResults()) {
			changesHost := later.affectsLaterTasks() && !other.isRead()
			needsEarlierWork := changesHost || other.recorded.Ending == progress.Failed
			if needsEarlierWork && w.compareArguments(other) == identity.Different {
				return true
			}
		}
	}
	return false
}

// isInFinishedBlock detects case 2, with pc as "convert". fresh has the tasks that make changes in this process.
func (w *pastWork) isInFinishedBlock(pc pastCall, fresh *freshChanges) bool {
	hasRescue := pc.node.handlingBlocks.Rescuer() != nil // A rescue shows that the tasks belong together.
	if !hasRescue || !w.mayAsk(pc.node) || !pc.isFinishedCommand() {
		return false
	}
	hasCleanedUp := w.mayBeReverted(pc.node, pc.host) // That is case 1.
	if hasCleanedUp || w.callStartsOver(pc) {
		return false
	}
	return w.skipsEarlierCommandOfBlock(pc, fresh) && w.hasLaterChangeInBlock(pc.node, pc.host)
}

// skipsEarlierCommandOfBlock looks for "stop": a command that ran before pc, and that the resume does not repeat. It ignores a
// command whose guard (creates or unless) has shown that its work is still in effect.
func (w *pastWork) skipsEarlierCommandOfBlock(pc pastCall, fresh *freshChanges) bool {
	for _, earlier := range w.tasksOfBlock[pc.node.handlingBlocks.Outermost()] {
		if earlier.index >= pc.node.index || !earlier.usesGeneralModule() || fresh.has(earlier, pc.host) {
			continue
		}
		for _, other := range w.callsOf(earlier, pc.host, w.originalResults()) {
			ranBefore := other.isFinishedCommand() && other.recorded.LastChange < pc.recorded.LastChange
			if ranBefore && !w.isDecidedByGuard(other) {
				return true
			}
		}
	}
	return false
}

// hasLaterChangeInBlock looks for "start": a change after task n that may have reverted "stop". Writing a file does not count.
func (w *pastWork) hasLaterChangeInBlock(n *node, host string) bool {
	return slices.ContainsFunc(w.tasksOfBlock[n.handlingBlocks.Outermost()], func(later *node) bool {
		return later.index > n.index && !later.writesFiles() && w.hasChanged(later, host)
	})
}
