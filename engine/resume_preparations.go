package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Consider three tasks: stop a service, convert its data, start the service. The stop prepares the conversion, and the start
// reverts that preparation. If a resume runs the conversion again after the start has run, it needs the stop again too.
//
// pxrun cannot know what a command does. So it asks the user about each finished command that may be such a stop, because
// later work runs again for one of three reasons:
//
//  1. A later block has failed, and has run its rescue or always section (failedBlockAfter).
//  2. A later finished task was edited, and tasks after it have run (editedTaskAfter).
//  3. A later task has failed, and the run went on to make changes (changesAfterFailure).
//
// Each function returns an occasion: a label of that failure or edit, so that the user is asked about it only once. A failure
// is labelled with its attempt, which is how often the run had ended before it (StopsBefore).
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
	hasGuard := footprintOf(pc.call.args).Reads != traits.Nothing
	return hasGuard && w.stateAtStop(pc.node, pc.work()) == progress.Intact
}

// failedBlockAfter checks reason 1. w.awaitsRetry has the tasks of such blocks, each with the attempt of the failure.
func (w *pastWork) failedBlockAfter(pc pastCall) (occasion string) {
	latest := 0
	for key, attempt := range w.awaitsRetry {
		if key.Host != pc.host && !pc.node.once() { // A run_once command may have prepared any host.
			continue
		}
		task := w.book.byPath(key.Step)
		isInLaterBlock := task.index > pc.node.index && task.handlingBlocks.Outermost() != pc.node.enclosingBlocks.Outermost()
		if isInLaterBlock {
			latest = max(latest, attempt)
		}
	}
	if latest <= w.StopsBefore(pc.recorded.LastChange) { // No block has failed since the command ran.
		return noQuestionLabel
	}
	return strconv.Itoa(latest)
}

// editedTaskAfter checks reason 2. The occasion is the digest of the edited arguments.
func (w *pastWork) editedTaskAfter(pc pastCall) (occasion string) {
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

// mayLackPreparation takes task n for the conversion, and reports whether anything that could be the start has run after it.
func (w *pastWork) mayLackPreparation(n *node, pc pastCall) bool {
	host := pc.host
	// The start could be in a rescue or always section, or be a reaction to the result of n.
	if w.mayBeReverted(n, host) || (n.keepsGoing() && w.lastReactionTo(n, host) > 0) {
		return true
	}
	// If n is a command, the start could be any later command.
	const anyItem = ""
	hasRunCommand := func(task *node) bool {
		isCommand := task.usesGeneralModule() && task.isUserTask() && !task.writesFiles() && task.affectsLaterTasks()
		return isCommand && w.progressOf(task, host).HasMade(anyItem)
	}
	if n.hasImperativeModule() && hasRunCommand(n) && slices.ContainsFunc(w.book.nodes[n.index+1:], hasRunCommand) {
		return true
	}
	// If n shares a block with pc, the start could be any later task of that block that has changed more than a file.
	block := n.handlingBlocks.Outermost()
	return block == pc.node.handlingBlocks.Outermost() && slices.ContainsFunc(w.blocks[block], func(later *node) bool {
		return later.index > n.index && !later.writesFiles() && w.hasChanged(later, host)
	})
}

// changesAfterFailure checks reason 3.
func (w *pastWork) changesAfterFailure(pc pastCall) (occasion string) {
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
		isCommandDespiteFailure := n.keepsGoing() && later.usesGeneralModule() && !later.writesFiles()
		if dependsOnResult || isCommandDespiteFailure {
			position = max(position, recorded.LastChange)
		}
	}
	return position
}
