package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file decides whether a resume returns to ("reopens") a host that a rolling block has finished. For example, a runbook
// writes app.conf on all hosts, and then restarts the app on one host after the other. The restart succeeds on pve1 and fails
// on pve2. The resume normally skips pve1. But if the user has corrected app.conf, pve1 needs another restart.

// reopensHost reports whether the block must return to the host for pc, a task on one host (the restart on pve1). decision
// says whether and why that task would run again. fresh has the tasks that make changes during this resume.
func (w *pastWork) reopensHost(pc pastCall, decision resume.Decision, fresh *freshChanges) bool {
	n := pc.node
	isUserTaskInBlock := n.isInRollingBlock() && n.isUserTask()
	if decision.Action != resume.StartOver || !isUserTaskInBlock || !n.isImperative(pc.call.args) {
		return false
	}
	switch decision.Reason {
	case resume.OutputLost: // Only the command's output is missing. Its work on the host is done.
		return false
	case resume.FollowsChange: // Not every earlier change is a reason to work on a finished host again.
		userChoseToStartOver := w.callStartsOver(pc)
		return userChoseToStartOver || slices.ContainsFunc(w.book.nodes[:n.index], func(earlier *node) bool {
			return w.isCorrectionFor(pc, earlier, fresh)
		})
	default: // For example, the command itself was edited.
		return true
	}
}

// isCorrectionFor reports whether the task earlier (the write of app.conf) gives the host a state that pc (the restart) has not seen.
func (w *pastWork) isCorrectionFor(pc pastCall, earlier *node, fresh *freshChanges) bool {
	// A task that runs again only because a cleanup has reverted it, such as a temporary mount, brings nothing new.
	wasReverted := w.Temporary[earlier.task.Path] || w.cleanedUp[earlier.keyOn(pc.host)]
	isInSameBlock := earlier.block == pc.node.block
	configuresHost := earlier.spec.Purpose == module.State // It is not a check, nor a procedure such as an upgrade.
	if wasReverted || isInSameBlock || !configuresHost {
		return false
	}
	if w.runbookEdited && w.book.refersToResult(pc.node, earlier) && fresh.has(earlier, anyHost) {
		return true // The call uses a result that the edit may have changed.
	}
	changesHostNow := fresh.has(earlier, pc.host)
	changedHostSinceCall := w.progressOf(earlier, pc.host).LastChange > pc.recorded.End // Both are positions in the journal.
	repeatsSameCommand := !w.runbookEdited && earlier.hasImperativeModule()
	return (changesHostNow || changedHostSinceCall) && !repeatsSameCommand
}

type blockHost struct {
	block *Rolling
	host  string
}

// isReopened reports whether work starts over on a host that a rolling block has finished.
func (w *pastWork) isReopened(block *Rolling, host string) bool {
	return w != nil && w.reopened.has(blockHost{block, host})
}
