package engine

import (
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a lua task mounts a disk and registers the undo "unmount", and that a later command takes a backup. If the undo has
// begun, a resume must mount the disk again. If the undo has not begun, an automatic takeover skips both tasks. It inherits the
// undo from the journal, and runs or discards it when the work ends.

// resumeTemporaryChange treats the work of pc, a task on one host and for_each item, as reverted if its undo has begun, or if
// alwaysRedoesTemporaryChange says so. Otherwise applies is false, and the caller uses the ordinary rules of a resume.
func (w *pastWork) resumeTemporaryChange(pc pastCall) (_ resumption, applies bool) {
	_, isUndone := pc.recorded.UndoneItems[pc.call.item]
	if isUndone || w.alwaysRedoesTemporaryChange(pc.node) {
		return resumption{decision: decisionWithoutChoice(resume.History{Finished: pc.recorded.IsDone(), Undone: true})}, true
	}
	return resumption{}, false
}

// alwaysRedoesTemporaryChange reports whether task n has registered an undo (w.Temporary), and is planned again even if that undo
// has not run. Any one of these reasons is enough:
//   - The change can end without a trace in the journal, for example by expiring (w.MayHaveEnded).
//   - A person resumes the run, and may have reverted the change by hand.
//   - The task uses a module for Proxmox VE, such as the drain, which reads the host and plans only what is missing. A
//     general-purpose module, such as lua, might instead make its change twice.
func (w *pastWork) alwaysRedoesTemporaryChange(n *node) bool {
	mayBeUndoneByHand := !w.engine.cfg.Unattended // pxrun prints the commands of pending undos for the admin.
	return w.MayHaveEnded[n.task.Path] || (w.Temporary[n.task.Path] && (mayBeUndoneByHand || !n.usesGeneralModule()))
}
