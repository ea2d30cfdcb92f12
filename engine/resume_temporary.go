package engine

import (
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a lua task mounts a disk and registers the undo "unmount", and that a later command takes a backup. If the undo has
// begun, a resume must mount the disk again. If the undo has not begun, an automatic takeover skips both tasks. It inherits the
// undo from the journal, and runs or discards it when the work ends.

// resumeTemporaryChange decides about a task that has registered an undo. If applies is false, the ordinary rules decide.
func (w *pastWork) resumeTemporaryChange(pc pastCall) (_ resumption, applies bool) {
	_, isUndone := pc.recorded.UndoneItems[pc.call.item]
	if isUndone || w.alwaysRedoesTemporaryChange(pc.node) {
		return resumption{decision: decisionWithoutChoice(resume.History{Finished: pc.recorded.IsDone(), Undone: true})}, true
	}
	return resumption{}, false
}

// alwaysRedoesTemporaryChange reports whether a task is planned again even if its undo has not run. A module such as the drain
// reads from the host what is left to do. A script must run if the journal cannot show that its change is still in effect.
func (w *pastWork) alwaysRedoesTemporaryChange(n *node) bool {
	mayBeUndoneByHand := !w.engine.cfg.Unattended // pxrun prints the commands of pending undos for the admin.
	return w.MayHaveEnded[n.task.Path] || (w.Temporary[n.task.Path] && (mayBeUndoneByHand || !n.usesGeneralModule()))
}
