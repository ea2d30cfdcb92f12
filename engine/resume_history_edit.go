package engine

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// If the user edits a finished task, a resume normally runs the task again. But the user is asked first in these cases:
//
//	Command       The task is a command that has succeeded, and does not follow a new change.
//	EditUnknown   pxrun cannot tell whether this command is among the edited ones.
//	HostFinished  The task is in a rolling block that is already done with the host.
//
// This file only sets these flags, and the flag Edited. resume.Decide draws the conclusion. Throughout, pc is one call: a task
// (pc.node), evaluated for one host and item, together with its entry in the journal.

// addUserEdit sets the flags in h, the facts for resume.Decide.
func (w *pastWork) addUserEdit(h *callFacts, pc pastCall) {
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
// shifted a for_each list: some item then has another item's recorded command.
func (w *pastWork) isSucceededCommand(pc pastCall) bool {
	if !pc.node.isUserTask() || !pc.isFinishedCommand() {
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
func (w *pastWork) addEditOfArguments(h *callFacts, pc pastCall) {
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
func (w *pastWork) detectEditOfArguments(pc pastCall, hasRunCommand bool) (differ, known bool) {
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
func (w *pastWork) addEditOnFinishedHost(h *callFacts, pc pastCall) {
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
