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
//	HostFinished   It is a command in a rolling block, and that block is done with the host. An edit then needs a question.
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
	digest := w.argumentsDigest(pc)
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
	// Suppose that this command has printed a token which was not stored. The finished tasks that used the token can no longer be
	// evaluated, so the edit may be in one of them. Only repeating this command would tell, so the user is asked about it.
	if match == identity.Same && hasRunCommand && w.hasLostOutputOfFinishedWork(pc) {
		match = identity.Unknown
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
		h.Finished = true // Unfinished work runs without a question, but a task added to a finished host needs one.
	}
	blockReturnsToHost := w.isReopened(pc.node.block, pc.call.host) // because another of its commands starts over
	runsAgainAnyway := h.FollowsChange || blockReturnsToHost
	h.HostFinished = pc.node.isImperative(pc.call.args) && !runsAgainAnyway
	if h.HostFinished && h.CleanedUp {
		// The question about the edit on this host covers the whole block, so report an edit in place of the cleanup.
		h.CleanedUp = false
		h.Edited = true
	}
}
