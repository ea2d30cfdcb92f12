package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
)

// Consider three tasks: mount a disk, copy files to it, and unmount it. If a resume runs the copy again after the unmount, it
// needs the mount again too, although the mount has finished.
//
// pxrun cannot know what a command does. So it asks the user about a finished command (the mount) if later work (the copy) runs
// again, and something that could be a cleanup (the unmount) has run since. That happens in three situations:
//
//  1. The copy has failed in a block, and the unmount is in that block's rescue or always section.
//  2. All three tasks have finished, and then the user has edited the copy.
//  3. The copy has failed, and the run has continued to the unmount, as with keep_going.
//
// The type node is a task, and "command" is always the mount. Time is measured in two ways:
//
//   - A position, such as a task's LastChange, is an index into the journal.
//   - A stop is an end of the run: stop 1 precedes the first resume, stop 2 the second.
//
// The user must be asked only once about each failure or edit. So the search for each situation returns a doubt ID that identifies
// what it has found, such as "2" for a block that failed at stop 2. The ID is "" if the situation does not apply.

// preparationFinder adds the facts about commands that later work may need again.
type preparationFinder struct{ *pastWork }

// addPreparation adds to facts whether the command is in one of these situations.
func (w preparationFinder) addPreparation(facts *callFacts, command pastCall) {
	if !w.mayAsk(command.node) || !command.isFinishedCommand() || w.guardShowedWorkInEffect(command) {
		return
	}
	if w.cleanupRanAfter(command.node, command.host) { // The cleanup of the command's own block has run, which has its own rule.
		return
	}
	// Situations 1 and 2 share a question. The joined doubt ID changes if either part does.
	blockOrEdit := w.failedBlockAfter(command) + w.editedTaskAfter(command)
	facts.MayHavePrepared = blockOrEdit != ""
	facts.doubtIDs[resume.MayHavePrepared] = blockOrEdit

	failure := w.failedTaskAfter(command)
	facts.ChangesAfterFailure = failure != ""
	facts.doubtIDs[resume.ChangesAfterFailure] = failure
}

// guardShowedWorkInEffect reports whether a command's guard (creates or unless) showed that its work was still in effect when the
// run ended.
func (w preparationFinder) guardShowedWorkInEffect(command pastCall) bool {
	return command.footprint().HasGuard() && w.stateAtStop(command.node, command.work()) == progress.Intact
}

// failedBlockAfter looks for a later block that has failed since the command ran (situation 1). The ID is the last such stop.
func (w preparationFinder) failedBlockAfter(command pastCall) (doubtID string) {
	latest := 0
	for taskOfFailedBlock, stopNumber := range w.blockFailedAtStop {
		concernsHost := taskOfFailedBlock.Host == command.host || command.node.once() // A run_once command may prepare any host.
		if concernsHost && w.book.byPath(taskOfFailedBlock.Step).isInLaterBlockThan(command.node) {
			latest = max(latest, stopNumber)
		}
	}
	if latest <= w.StopsBefore(command.recorded.LastChange) { // No block has failed, or the command has run again since.
		return ""
	}
	return strconv.Itoa(latest)
}

// isInLaterBlockThan reports whether n follows the command, and the block that handles n's failure is not the command's block.
// In "block A { command, rolling { block B { n } } }" that is so: A encloses both tasks, but only B handles a failure of n.
func (n *node) isInLaterBlockThan(command *node) bool {
	return n.index > command.index && n.handlingBlocks.Outermost() != command.enclosingBlocks.Outermost()
}

// editedTaskAfter looks for a later finished task that was edited (situation 2). The ID is the digest of its new arguments.
func (w preparationFinder) editedTaskAfter(command pastCall) (doubtID string) {
	if !w.runbookEdited {
		return ""
	}
	for _, later := range w.book.nodes[command.node.index+1:] {
		isCommandOrFile := later.usesGeneralModule() // as opposed to a task for a Proxmox VE object
		ranAfterCommand := w.progressOf(later, command.host).LastChange >= command.recorded.LastChange
		if !isCommandOrFile || !ranAfterCommand || !w.mayHaveCleanedUpAfter(later, command) {
			continue
		}
		for _, item := range w.callsOf(later, command.host, w.originalResults()) {
			if item.recorded.IsDone() && w.compareArguments(item) == identity.Different {
				return w.argumentsDigest(item)
			}
		}
	}
	return ""
}

// mayHaveCleanedUpAfter reports whether anything that could be the unmount has run after the edited task, the copy.
func (w preparationFinder) mayHaveCleanedUpAfter(edited *node, command pastCall) bool {
	host := command.host
	// A rescue or always section has made a change after the copy.
	if w.cleanupRanAfter(edited, host) {
		return true
	}
	// The copy has keep_going, so a later task may be meant to clean up even if the copy fails.
	if edited.keepsGoing() && w.lastPossibleCleanup(edited, host) > 0 {
		return true
	}
	// The copy is itself a command, and both the copy and a later task have done more than write a file.
	hasActed := func(task *node) bool {
		return task.changesMoreThanFiles() && task.isUserTask() && w.progressOf(task, host).HasMade(progress.AnyItem)
	}
	if edited.hasImperativeModule() && hasActed(edited) && slices.ContainsFunc(w.book.nodes[edited.index+1:], hasActed) {
		return true
	}
	// The mount and the copy are in one block, which has made a further change.
	inSameBlock := edited.handlingBlocks.Outermost() == command.node.handlingBlocks.Outermost()
	return inSameBlock && w.hasLaterChangeInBlock(edited, host)
}

// failedTaskAfter looks for a later failed task that was followed by a possible cleanup (situation 3). The ID is the number
// of stops before that cleanup.
func (w preparationFinder) failedTaskAfter(command pastCall) (doubtID string) {
	if !w.failedHosts[command.host] {
		return ""
	}
	for _, later := range w.book.nodes[command.node.index+1:] {
		if !w.retriesAfterFailure(later, command.host) || !later.isUserTask() {
			continue
		}
		if position := w.lastPossibleCleanup(later, command.host); position > command.recorded.LastChange {
			return strconv.Itoa(w.StopsBefore(position))
		}
	}
	return ""
}

// retriesAfterFailure reports whether a task runs again because it has failed, or an assertion on its result has.
func (w preparationFinder) retriesAfterFailure(n *node, host string) bool {
	if w.progressOf(n, host).Ending == progress.Failed {
		return !w.keepsOldFailure(n, host)
	}
	return w.hasFailedAssertionOn(n, host)
}

// lastPossibleCleanup returns the journal position of the last change that may have cleaned up after task n, or 0 if there is
// none. It counts the tasks whose condition may use n's result and, if n has keep_going, all that change more than files.
func (w preparationFinder) lastPossibleCleanup(n *node, host string) (position int) {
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

// hasLaterChangeInBlock searches for "start": a later task of the block that has changed the host, other than by writing a file.
func (w preparationFinder) hasLaterChangeInBlock(edited *node, host string) bool {
	return slices.ContainsFunc(w.tasksOfBlock[edited.handlingBlocks.Outermost()], func(later *node) bool {
		return later.index > edited.index && !later.writesFiles() && w.hasChanged(later, host)
	})
}
