package engine

import (
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// The user may edit the runbook before resuming a run. This file works out what that means for one call: a task on one
// host, for one item. It sets these facts, from which resume.Decide chooses to skip the call, run it again, or ask:
//
//	Edited         The call has other arguments than those in the journal.
//	EditUnknown    The call is a command that has run, and its arguments cannot be compared.
//	CleanedUp      Its block was edited, and the block's rescue or always section may have reverted the call.
//	HostFinished   It is a command for a host that its rolling block has finished, and would otherwise skip.
//	BlockFinished  It is edited, and stands between finished commands of its block, as in "stop, convert, start".

// addUserEdit sets those facts in h. fresh has the tasks that make changes in this process.
func (w *pastWork) addUserEdit(h *callHistory, pc pastCall, fresh *freshChanges) {
	w.addEditOfArguments(h, pc)
	h.CleanedUp = w.mayBeReverted(pc.node, pc.host) && w.isBlockEdited(pc)
	if w.hasFinishedHost(pc.node, pc.call.host) {
		w.addEditOnFinishedHost(h, pc)
	}
	h.BlockFinished = h.Edited && w.isInFinishedBlock(pc, fresh)

	// The user's choice about an edit is stored with the digest of the arguments, and holds until they change again.
	digest := w.book.identities.Of(pc.call.args, pc.node.task.Sensitive)
	h.labels[resume.EditUnknown] = digest
	h.labels[resume.EditOfFinishedHost] = digest
	h.labels[resume.EditOfFinishedBlock] = digest
}

// addEditOfArguments sets Edited or EditUnknown.
func (w *pastWork) addEditOfArguments(h *callHistory, pc pastCall) {
	hasRunCommand := pc.node.isImperative(pc.call.args) && pc.recorded.HasMade(pc.call.item)
	match := w.compareArguments(pc)
	// If the stored output of a task is lost, the comparison may prove nothing.
	if match == identity.Different && w.usesLostOutput(pc.node) {
		match = identity.Unknown // The arguments contain a regenerated output, which may be the only difference.
	}
	if match == identity.Same && hasRunCommand && w.hasLostOutputOfFinishedWork(pc) {
		match = identity.Unknown // Without this command's output, an edit of the tasks that use it cannot be detected.
	}
	if match != identity.Unknown {
		h.Edited = h.Edited || match == identity.Different
		return
	}
	switch {
	case !hasRunCommand: // It is safe to assume an edit, because no command will run twice.
		h.Edited = true
	case pc.node.isUserTask():
		h.EditUnknown = true
	default: // The user is not asked about built-in tasks and hooks. They count as edited if the runbook is.
		h.Edited = w.engine.cfg.Edited
	}
}

// addEditOnFinishedHost sets the facts of a call whose rolling block has already finished the host.
func (w *pastWork) addEditOnFinishedHost(h *callHistory, pc pastCall) {
	if isNewTask := pc.hasNoRecord(); isNewTask {
		h.Finished = true // An added task is treated as an edit of the host's finished work.
	}
	runsAgainAnyway := h.FollowsChange || w.isReopened(pc.node.block, pc.call.host)
	h.HostFinished = pc.node.isImperative(pc.call.args) && !runsAgainAnyway
	if h.HostFinished && h.CleanedUp {
		// The question about the edit on this host covers the whole block, so report an edit in place of the cleanup.
		h.CleanedUp = false
		h.Edited = true
	}
}
