package engine

import (
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file collects the facts about a call that resume.Decide needs in order to skip the call, repeat it, or ask the user.
// These facts come from the journal and the runbook. resume_review.go adds what the hosts show.
//
// A call (pastCall) is a task evaluated for one host and item, together with its recorded progress. A block has "cleaned up"
// if its rescue or always section has run, which may have reverted the call's work.

// callHistory is the input of resume.Decide for one call.
type callHistory struct {
	resume.History
	// occasions identifies the doubts that the facts may cause, so that the user is asked about each of them only once.
	occasions occasions
}

// hasNoRecord reports whether the journal has no progress of the task on this host. The task was not reached, is new, or
// belongs to a block that starts over.
func (pc pastCall) hasNoRecord() bool { return pc.recorded.Latest() == 0 }

// historyOf collects the facts about a call. fresh has the tasks that make changes in this process.
func (w *pastWork) historyOf(pc pastCall, fresh *freshChanges) callHistory {
	h := callHistory{occasions: occasions{}}
	h.Finished = pc.recorded.IsDone() || (pc.node.task.Items != nil && pc.recorded.HasMade(pc.call.item))
	h.FollowsChange = w.followsNewChange(pc, fresh)
	// New arguments from a retried task or a repeated read count as an edit too.
	h.Edited = w.hasNewArguments(pc) || (w.hasNewList(pc) && w.compareArguments(pc) != identity.Same)
	if pc.call.runs() && (w.edited || w.hasEditedSource(pc)) {
		w.addEditOfCall(&h, pc)
		w.addEditOfBlock(&h, pc, fresh)
	}
	if w.wasCleanedUp(pc) {
		h.Finished = true
		h.CleanedUp = true
	}
	w.addPreparation(&h, pc)
	return h
}

// followsNewChange reports whether a task before the call has changed the host since the call ran, or is about to.
func (w *pastWork) followsNewChange(pc pastCall, fresh *freshChanges) bool {
	n := pc.node
	isOutdated := pc.recorded.IsDone() && !n.once() && !w.isStillValid(n, pc.host, pc.recorded.End)
	return isOutdated || w.callStartsOver(pc) || fresh.requiresRerun(w.b, n, pc.host, pc.scope)
}

// wasCleanedUp reports whether the call's block has failed and cleaned up, and the call has not run again since.
func (w *pastWork) wasCleanedUp(pc pastCall) bool {
	return w.cleanedUp[progress.Key{Step: pc.node.task.Path, Host: pc.host}] && pc.hasNoRecord()
}

// addEditOfCall records whether an edit has changed the arguments of the call.
func (w *pastWork) addEditOfCall(h *callHistory, pc pastCall) {
	hasActed := pc.node.isImperative(pc.call.args) && pc.recorded.HasMade(pc.call.item)
	match := w.compareArguments(pc)
	if match == identity.Different && w.usesLostOutput(pc.node) {
		match = identity.Unknown // The new output may be the only difference.
	}
	if match == identity.Same && hasActed && w.lacksUnneededOutput(pc) {
		match = identity.Unknown // The tasks that have used the output cannot be compared.
	}
	switch {
	case match != identity.Unknown:
		h.Edited = h.Edited || match == identity.Different
	case !hasActed: // Planning the call again repeats no command.
		h.Edited = true
	case pc.node.isUserTask():
		h.EditUnknown = true
	default: // The user is not asked about built-in tasks and hooks.
		h.Edited = w.e.cfg.Edited
	}
	// A choice about an edit holds until the arguments change again.
	arguments := w.b.identities.Of(pc.call.args, pc.node.task.Sensitive)
	h.occasions[resume.EditUnknown] = arguments
	h.occasions[resume.EditOfFinishedHost] = arguments
	h.occasions[resume.EditOfFinishedBlock] = arguments
}

// addEditOfBlock records what an edit means for a call whose block or rolling block has already ended on the host.
func (w *pastWork) addEditOfBlock(h *callHistory, pc pastCall, fresh *freshChanges) {
	n := pc.node
	h.CleanedUp = w.mayBeReverted(n, pc.host) && w.isBlockEdited(pc)
	if w.hasFinishedHost(n, pc.call.host) {
		isNewTask := pc.hasNoRecord()
		h.Finished = h.Finished || isNewTask
		h.HostFinished = n.isImperative(pc.call.args) && !h.FollowsChange && !w.isReopened(n.block, pc.call.host)
	}
	if h.HostFinished && h.CleanedUp { // The question about the edit covers the whole block.
		h.CleanedUp = false
		h.Edited = true
	}
	h.BlockFinished = h.Edited && w.isInFinishedBlock(pc, fresh)
}

// hasFinishedHost reports whether the task is in a rolling block that had finished the host before the resume.
func (w *pastWork) hasFinishedHost(n *node, host string) bool {
	return n.block != nil && w.e.finishedBefore(w.b, n.block, host)
}

// addPreparation records whether a finished command may have prepared work that the resume repeats.
func (w *pastWork) addPreparation(h *callHistory, pc pastCall) {
	if !w.mayAsk(pc.node) || !pc.isFinishedCommand() {
		return
	}
	if w.isDecidedByGuard(pc) || w.mayBeReverted(pc.node, pc.host) { // The command's guard or its own block decides.
		return
	}
	h.occasions[resume.MayHavePrepared] = w.failedBlockAfter(pc) + w.editedBlockAfter(pc)
	h.occasions[resume.ChangesAfterFailure] = w.changesAfterFailure(pc)
	h.MayHavePrepared = h.occasions[resume.MayHavePrepared] != ""
	h.ChangesAfterFailure = h.occasions[resume.ChangesAfterFailure] != ""
}
