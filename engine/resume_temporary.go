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

// alwaysRedoesTemporaryChange reports whether a task with an undo (w.Temporary) is planned again even if the undo has not run:
//   - Its change can end without a trace in the journal, for example by expiring (w.MayHaveEnded).
//   - A person resumes the run, and may have reverted the change by hand.
//   - Its module reads from the host what is left to do. The drain does, but a general module such as lua cannot.
func (w *pastWork) alwaysRedoesTemporaryChange(n *node) bool {
	mayBeUndoneByHand := !w.engine.cfg.Unattended // pxrun prints the commands of pending undos for the admin.
	return w.MayHaveEnded[n.task.Path] || (w.Temporary[n.task.Path] && (mayBeUndoneByHand || !n.usesGeneralModule()))
}
