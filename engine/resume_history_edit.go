package engine

import (
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// After a failed run, the user may edit the runbook and then resume. If a finished task now has other arguments, it normally
// runs again. But that is not always safe, and pxrun cannot always tell whether the arguments have changed.
//
// This file decides nothing. It describes the edit of one call (a task on one host and item) with the flags of a callHistory.
// From these, resume.Decide chooses to skip the call, to run it again, or to ask the user.

// addUserEdit sets the flags about edits in h. fresh has the tasks that make changes in this process.
func (w *pastWork) addUserEdit(h *callHistory, pc pastCall, fresh *freshChanges) {
	w.addEditOfArguments(h, pc)

	// An edited block may need this call again, if its rescue or always section has since reverted it, as by an unmount.
	h.CleanedUp = w.mayBeReverted(pc.node, pc.host) && w.isBlockEdited(pc)

	if w.hasFinishedHost(pc.node, pc.call.host) {
		w.addEditOnFinishedHost(h, pc)
	}

	// In the finished block "stop, convert, start", an edited "convert" cannot simply run again on its own.
	h.BlockFinished = h.Edited && w.isInFinishedBlock(pc, fresh)

	// A question is not asked again while its label stays the same, which here means until the next edit.
	digest := w.argumentsDigest(pc)
	h.labels[resume.EditUnknown] = digest
	h.labels[resume.EditOfFinishedHost] = digest
	h.labels[resume.EditOfFinishedBlock] = digest
}

// addEditOfArguments sets Edited if the call's arguments differ from those in the journal. If that is unknown, and a wrong guess
// would repeat one of the user's commands, it sets EditUnknown, so that the user is asked.
func (w *pastWork) addEditOfArguments(h *callHistory, pc pastCall) {
	hasRunCommand := pc.node.isImperative(pc.call.args) && pc.recorded.HasMade(pc.call.item)
	differ, known := w.detectEditOfArguments(pc, hasRunCommand)
	switch {
	case known:
		h.Edited = h.Edited || differ
	case !hasRunCommand: // It is safe to assume an edit, because no command will run twice.
		h.Edited = true
	case pc.node.isUserTask():
		h.EditUnknown = true
	default: // Built-in tasks and hooks count as edited if the runbook is.
		h.Edited = w.engine.cfg.Edited
	}
}

// detectEditOfArguments compares the call's arguments with those in the journal. A lost output can make that inconclusive.
// Suppose that "login" prints a secret token, which is not stored, and that "upload" has the token in its arguments.
func (w *pastWork) detectEditOfArguments(pc pastCall, hasRunCommand bool) (differ, known bool) {
	match := w.compareArguments(pc)
	if match == identity.Different && w.usesLostOutput(pc.node) {
		// The call is "upload", and "login" runs again. The new token may be the only difference.
		return false, false
	}
	if match == identity.Same && hasRunCommand && w.hasLostOutputOfFinishedWork(pc) {
		// The call is "login", and "upload" is finished. An edit of "upload" would show only if "login" ran again.
		return false, false
	}
	return match == identity.Different, match != identity.Unknown
}

// addEditOnFinishedHost handles a call whose rolling block is already done with the host. The user must be asked before an edited
// or added command runs there. resume.Decide asks if the call is Finished, Edited and HostFinished.
func (w *pastWork) addEditOnFinishedHost(h *callHistory, pc pastCall) {
	if isAddedTask := pc.hasNoRecord(); isAddedTask {
		h.Finished = true // Otherwise it would count as remaining work, and run without the question.
	}
	blockReturnsToHost := w.isReopened(pc.node.block, pc.call.host) // because another of its commands starts over
	runsAgainAnyway := h.FollowsChange || blockReturnsToHost
	h.HostFinished = pc.node.isImperative(pc.call.args) && !runsAgainAnyway
	if h.HostFinished && h.CleanedUp { // The question about the host covers the cleaned-up block too, so ask only that one.
		h.CleanedUp = false
		h.Edited = true
	}
}
