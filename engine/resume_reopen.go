package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resume normally skips the hosts that a rolling block has finished. But suppose that the block restarts a service on
// each host, and the user corrects the config file that a task before the block writes. The finished hosts then need the
// restart again: they are reopened. A node is a task, and a pastCall is a task on one host with its recorded progress.

// reopensHost reports whether the decision about a call reopens its host. Only a command of the user that starts over can
// do so, depending on why it starts over. fresh has the tasks that make changes in this process.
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

// isCorrectionFor reports whether a task before the call's rolling block corrects or restores something since the call ran.
func (w *pastWork) isCorrectionFor(pc pastCall, earlier *node, fresh *freshChanges) bool {
	// Work that an undo, or a rescue or always section, has reverted is only done a second time. That corrects nothing.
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
