package engine

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that a task has run the script setup.sh, and the user edits the task or the script before resuming. This file
// notices such edits. The journal has a digest of the arguments and local files with which the task ran, called their identity,
// and the resume compares the present arguments with that identity.
//
// Only general-purpose modules record their arguments, so only their edits can be detected.
//
// If the user edits a finished task, a resume normally runs the task again. But the user is asked first in these cases:
//
//	Command       The task is a command that has succeeded, and does not follow a new change.
//	EditUnknown   pxrun cannot tell whether this command is among the edited ones.
//	HostFinished  The task is in a rolling block that is already done with the host.
//
// Suppose that a block has run "stop" and "convert", and then "start" in its rescue or always section. If the user edits
// "convert", repeating only that task would convert the data of a running service. So "stop" must run again too.

// compareArguments says whether the present arguments are those with which the call last ran: Same, Different or Unknown.
func (w *pastWork) compareArguments(pc pastCall) identity.Match {
	present := w.callOnOriginalHost(pc)
	if !present.runs() {
		return identity.Unknown
	}
	match := w.book.identities.Compare(pc.recorded.Identities[present.item], present.args)
	// The run has recorded a second identity when it stopped, because it may itself have changed a fact that the arguments use.
	atStop := w.Checks[pc.work()].Identity
	if match == identity.Same || w.book.identities.Compare(atStop, present.args) == identity.Same {
		return identity.Same
	}
	if match == identity.Unknown && w.matchesWithoutIdentity(pc, present) {
		return identity.Same
	}
	return match
}

// callOnOriginalHost returns the call as evaluated for the host that ran it. A run_once task may have another host by now.
func (w *pastWork) callOnOriginalHost(pc pastCall) *call {
	if !pc.ranOnOtherHost() || w.book.host(pc.host) == nil {
		return pc.call
	}
	scope := w.engine.scope(w.book, pc.node, w.book.host(pc.host), pc.scope.Item, pc.scope.Results)
	return pc.node.evaluate(scope, nil)
}

// matchesWithoutIdentity is the fallback for runs of older versions, which only stored a digest with the task's outputs. That
// digest does not cover local files and would miss an edited script, so it is not trusted for a command.
func (w *pastWork) matchesWithoutIdentity(pc pastCall, present *call) bool {
	if pc.isRead() && w.engine.loadStored(pc.node, pc.node.storageKey(pc.host, present.item)).LegacyDigest != "" {
		return true // To assume an edit would replace the first result without a question.
	}
	return !pc.node.isImperative(present.args) && w.storedArgumentsAre(pc, present.item)
}

// storedArgumentsAre reports whether the stored outputs of an item came from the call's present arguments.
func (w *pastWork) storedArgumentsAre(pc pastCall, item string) bool {
	return w.engine.loadStored(pc.node, pc.node.storageKey(pc.host, item)).Arguments == valueDigest(pc.call.args)
}

// hasEditedSource reports whether a call uses a local file, such as setup.sh, and has a different identity now. It is false if
// the call uses an earlier task's output that was lost and is produced again, because that too would explain the difference.
func (w *pastWork) hasEditedSource(pc pastCall) bool {
	usesLocalFile := pc.call.runs() && identity.HasSource(pc.call.args)
	return usesLocalFile && !w.usesRegeneratedOutput(pc.node) && w.compareArguments(pc) == identity.Different
}

// anyCallHasEditedSource applies hasEditedSource to all calls of a task that can be evaluated without the results of other tasks.
// Only the general-purpose modules, such as command and file, record identities.
func (w *pastWork) anyCallHasEditedSource(n *node) bool {
	return n.usesGeneralModule() && slices.ContainsFunc(w.recordedHosts[n.task.Path], func(host string) bool {
		return w.book.host(host) != nil && slices.ContainsFunc(w.callsOf(n, host, nil), w.hasEditedSource)
	})
}

// editFinder adds the facts about edits.
type editFinder struct{ *pastWork }

// addUserEdit sets the flags in h, the facts for resume.Decide.
func (w editFinder) addUserEdit(h *callFacts, pc pastCall) {
	followsOtherWork := h.FollowsChange || h.Edited // So far, only the new result of another task has set Edited.
	w.addEditOfArguments(h, pc)
	h.Command = h.Edited && !followsOtherWork && w.isSucceededCommand(pc)
	w.addLaterEditInBlock(h, pc)
	if w.hasFinishedHost(pc.node, pc.call.host) {
		w.addEditOnFinishedHost(h, pc)
	}

	// h.doubtIDs has an ID for each of the three questions. An answered question is asked again only if its ID changes, so
	// with the digest of the arguments, the user's answer holds until the next edit.
	digest := w.argumentsDigest(pc)
	h.doubtIDs[resume.EditUnknown] = digest
	h.doubtIDs[resume.EditOfFinishedHost] = digest
	h.doubtIDs[resume.EditedCommand] = digest
}

// isSucceededCommand reports whether an edited call is a command of the user that has succeeded. That is not so if the edit has
// replaced the item of a for_each list, or has shifted the list: some item then has another item's recorded command.
func (w *pastWork) isSucceededCommand(pc pastCall) bool {
	if !pc.node.isUserTask() || !pc.isFinishedCommand() || w.isNewListItem(pc) {
		return false
	}
	recorded := pc.recorded.Identities
	digests := slices.Collect(maps.Values(recorded))
	return !slices.ContainsFunc(w.callsOf(pc.node, pc.call.host, pc.scope.Results), func(other pastCall) bool {
		return other.call.runs() && w.argumentsDigest(other) != recorded[other.call.item] && slices.Contains(digests, w.argumentsDigest(other))
	})
}

// addEditOfArguments sets Edited or EditUnknown. The caller has already set Edited if another task's new result has changed the
// call's arguments.
func (w editFinder) addEditOfArguments(h *callFacts, pc pastCall) {
	hasRunCommand := pc.node.isImperative(pc.call.args) && pc.hasMadeChange()
	differ, known := w.detectEditOfArguments(pc, hasRunCommand)
	if known {
		h.Edited = h.Edited || differ
		return
	}
	switch {
	case !hasRunCommand: // It is safe to assume an edit, because no command will run twice.
		h.Edited = true
	case pc.node.isUserTask():
		h.EditUnknown = true
	default: // The user is never asked about built-in tasks and hooks. They count as edited if the runbook is.
		h.Edited = w.engine.cfg.Edited
	}
}

// detectEditOfArguments compares the call's arguments with their digest in the journal.
//
// A lost output makes that inconclusive. Suppose that "login" prints a secret token, which is not stored, and that "upload" has
// the token in its arguments. Those arguments can be computed only by running "login" again, which may print another token.
func (w editFinder) detectEditOfArguments(pc pastCall, hasRunCommand bool) (differ, known bool) {
	match := w.compareArguments(pc)
	if match == identity.Different && w.usesRegeneratedOutput(pc.node) {
		// pc is "upload". Its arguments may differ because of an edit, or only because of the new token.
		return false, false
	}
	if match == identity.Same && hasRunCommand && w.hasLostOutputOfFinishedWork(pc) {
		// pc is "login", and "upload" has finished too. "login" is unedited, but unless it runs again there is no token, and the
		// arguments of "upload" cannot be checked for an edit.
		return false, false
	}
	return match == identity.Different, match != identity.Unknown
}

// addEditOnFinishedHost arranges that the user is asked before a command runs on a host that its rolling block has finished.
// resume.Decide asks that question only about a call that is Finished, Edited and HostFinished. Two similar cases need the same
// question, so they get the flag that they lack.
func (w editFinder) addEditOnFinishedHost(h *callFacts, pc pastCall) {
	// The first is a task that the user has added. It would otherwise count as remaining work, and simply run.
	if isAddedTask := pc.hasNoRecord(); isAddedTask {
		h.Finished = true
	}

	blockReturnsToHost := w.isReopened(pc.node.block, pc.call.host) // because another of its commands starts over
	runsAgainAnyway := h.FollowsChange || blockReturnsToHost
	h.HostFinished = pc.node.isImperative(pc.call.args) && !runsAgainAnyway

	// The second is a command that its block has cleaned up. It would otherwise run again without a question.
	if h.HostFinished && h.CleanedUp {
		h.CleanedUp = false
		h.Edited = true
	}
}

// addLaterEditInBlock makes preparation ("stop") start over if a later task ("convert") was edited, and either changes the host
// or has failed. If the user is asked about that task, the question covers the preparation.
func (w editFinder) addLaterEditInBlock(h *callFacts, preparation pastCall) {
	if !w.cleanupRanAfter(preparation.node, preparation.host) {
		return
	}
	for _, later := range w.tasksOfBlock[preparation.node.handlingBlocks.Outermost()] {
		isLaterWork := later.index > preparation.node.index && later.usesGeneralModule() && !later.cleansUpAfter(preparation.node)
		if !isLaterWork {
			continue
		}
		for _, laterCall := range w.callsOf(later, preparation.call.host, w.originalResults()) {
			changesHost := later.affectsLaterTasks() && !laterCall.isRead()
			needsEarlierWork := changesHost || laterCall.recorded.Ending == progress.Failed
			if needsEarlierWork && w.compareArguments(laterCall) == identity.Different {
				h.MayHavePrepared = w.isSucceededCommand(laterCall)
				h.CleanedUp = !h.MayHavePrepared
				h.doubtIDs[resume.MayHavePrepared] = w.argumentsDigest(laterCall)
				return
			}
		}
	}
}

// hasLostOutputOfFinishedWork reports whether the output of a finished call is lost, and only finished tasks use it.
func (w editFinder) hasLostOutputOfFinishedWork(pc pastCall) bool {
	isLost := pc.node.outputsUsed() && w.recordedResult(pc).Outputs == cty.NilVal
	return isLost && !w.needsOutput(pc.node, pc.host)
}
