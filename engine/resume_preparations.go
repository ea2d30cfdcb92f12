package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Consider three tasks: mount a disk, copy files to it, and unmount it. The mount prepares the copy, and the unmount cleans up.
// If a resume runs the copy again after the cleanup, it needs the mount again too.
//
// pxrun cannot know what a command does. So it asks the user about each finished command that may be such a preparation, because
// later work runs again for one of three reasons:
//
//  1. A later block has failed, and has run its rescue or always section (failedBlockAfter).
//  2. A later finished task was edited, and tasks after it have run (editedTaskAfter).
//  3. A later task has failed, and the run went on to make changes (changesAfterFailure).
//
// Each function returns a label for that failure or edit, so that the user is asked about it only once. The label of a failure
// is a stop count: the number of times that the run had stopped by then.
//
// In this file, pc is the finished command on one host, a node is a task, and LastChange is a position in the journal.

// noQuestionLabel means that a reason does not apply.
const noQuestionLabel = ""

// addPreparation adds the three reasons to h, the facts from which the resume decides about the command.
func (w *pastWork) addPreparation(h *callHistory, pc pastCall) {
	if !w.mayAsk(pc.node) || !pc.isFinishedCommand() {
		return
	}
	if w.isDecidedByGuard(pc) || w.mayBeReverted(pc.node, pc.host) { // The command's guard or its own block decides.
		return
	}
	h.labels[resume.MayHavePrepared] = w.failedBlockAfter(pc) + w.editedTaskAfter(pc) // Reasons 1 and 2 share a question.
	h.labels[resume.ChangesAfterFailure] = w.changesAfterFailure(pc)
	h.MayHavePrepared = h.labels[resume.MayHavePrepared] != noQuestionLabel
	h.ChangesAfterFailure = h.labels[resume.ChangesAfterFailure] != noQuestionLabel
}

// isDecidedByGuard reports whether a command's guard (creates or unless) showed that its work was still in effect when the
// run ended.
func (w *pastWork) isDecidedByGuard(pc pastCall) bool {
	return footprintOf(pc.call.args).HasGuard() && w.stateAtStop(pc.node, pc.work()) == progress.Intact
}

// failedBlockAfter checks reason 1. w.awaitsRetry has the tasks of such blocks, each with the stop count of the failure.
func (w *pastWork) failedBlockAfter(pc pastCall) (label string) {
	latest := 0
	for key, stopCount := range w.awaitsRetry {
		if key.Host != pc.host && !pc.node.once() { // A run_once command may have prepared any host.
			continue
		}
		task := w.book.byPath(key.Step)
		failedBlock := task.handlingBlocks.Outermost()
		containsCommand := failedBlock == pc.node.enclosingBlocks.Outermost() // even if a rolling block stands in between
		if task.index > pc.node.index && !containsCommand {
			latest = max(latest, stopCount)
		}
	}
	if latest <= w.StopsBefore(pc.recorded.LastChange) { // No block has failed since the command ran.
		return noQuestionLabel
	}
	return strconv.Itoa(latest)
}

// editedTaskAfter checks reason 2. The label is the digest of the edited arguments.
func (w *pastWork) editedTaskAfter(pc pastCall) (label string) {
	if !w.runbookEdited {
		return noQuestionLabel
	}
	for _, later := range w.book.nodes[pc.node.index+1:] {
		isCommandOrFile := later.usesGeneralModule() // as opposed to a task for a Proxmox VE object
		ranAfterCommand := w.progressOf(later, pc.host).LastChange >= pc.recorded.LastChange
		if !isCommandOrFile || !ranAfterCommand || !w.mayLackPreparation(later, pc) {
			continue
		}
		for _, item := range w.callsOf(later, pc.host, w.originalResults()) {
			if item.recorded.IsDone() && w.compareArguments(item) == identity.Different {
				return w.book.identities.Of(item.call.args, later.task.Sensitive)
			}
		}
	}
	return noQuestionLabel
}

// mayLackPreparation reports whether anything that could be a cleanup has run after task n. In the example, n is the copy.
func (w *pastWork) mayLackPreparation(n *node, pc pastCall) bool {
	host := pc.host
	// The cleanup could be in a rescue or always section, or be a reaction to the result of n.
	if w.mayBeReverted(n, host) || (n.keepsGoing() && w.lastReactionTo(n, host) > 0) {
		return true
	}
	// If n is a command, the cleanup could be any later task of the user that has changed more than a file.
	hasActed := func(task *node) bool {
		return task.changesMoreThanFiles() && task.isUserTask() && w.progressOf(task, host).HasMade(progress.AnyItem)
	}
	if n.hasImperativeModule() && hasActed(n) && slices.ContainsFunc(w.book.nodes[n.index+1:], hasActed) {
		return true
	}
	// If n shares a block with pc, the cleanup could be a later change in that block.
	return n.handlingBlocks.Outermost() == pc.node.handlingBlocks.Outermost() && w.hasLaterChangeInBlock(n, host)
}

// changesAfterFailure checks reason 3.
func (w *pastWork) changesAfterFailure(pc pastCall) (label string) {
	if !w.failedHosts[pc.host] {
		return noQuestionLabel
	}
	for _, later := range w.book.nodes[pc.node.index+1:] {
		if !w.retriesAfterFailure(later, pc.host) || !later.isUserTask() {
			continue
		}
		if position := w.lastReactionTo(later, pc.host); position > pc.recorded.LastChange {
			return strconv.Itoa(w.StopsBefore(position))
		}
	}
	return noQuestionLabel
}

// retriesAfterFailure reports whether a task runs again because it has failed, or an assertion on its result has.
func (w *pastWork) retriesAfterFailure(n *node, host string) bool {
	if w.progressOf(n, host).Ending == progress.Failed {
		return !w.keepsOldFailure(n, host)
	}
	return w.hasFailedAssertionOn(n, host)
}

// lastReactionTo returns the journal position of the last change that may have cleaned up after task n, or 0 if there is none.
func (w *pastWork) lastReactionTo(n *node, host string) (position int) {
	for _, later := range w.book.nodes[n.index+1:] {
		recorded := w.progressOf(later, host)
		if hasMadeChange := len(recorded.Made) > 0 && later.affectsLaterTasks(); !hasMadeChange {
			continue
		}
		dependsOnResult := later.task.Condition != "" && w.book.refersToResult(later, n)
		actsDespiteFailure := n.keepsGoing() && later.changesMoreThanFiles()
		if dependsOnResult || actsDespiteFailure {
			position = max(position, recorded.LastChange)
		}
	}
	return position
}
