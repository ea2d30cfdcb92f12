package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a lua task mounts a disk and registers the undo "unmount", and that a later command takes a backup. If the undo has
// run, a resume must mount the disk again. If the undo is still pending, both tasks stay finished. The resume inherits the undo
// from the journal, and runs or discards it when the work ends.

// resumeTemporaryChange decides about a task that has registered an undo. If applies is false, the ordinary rules decide.
func (w *pastWork) resumeTemporaryChange(pc pastCall) (_ resumption, applies bool) {
	_, isUndone := pc.recorded.UndoneItems[pc.call.item]
	if isUndone || w.alwaysRedoesTemporaryChange(pc.node) {
		return resumption{decision: decisionWithoutChoice(resume.History{Finished: pc.recorded.IsDone(), Undone: true})}, true
	}
	if w.undoMayHaveBegun(pc) { // Unlike most doubts, this one needs a choice even after a crash.
		decision := resume.Decide(resume.History{Finished: true, MayHavePrepared: true}, w.engine.cfg.OnDoubt)
		return w.repeatOrSkipCall(pc, decision), decision.Action != resume.Skip
	}
	return resumption{}, false
}

// alwaysRedoesTemporaryChange reports whether a task is planned again even if its undo has not run. A module such as the drain
// reads from the host what is left to do. A script that renews its change must run, because the renewals ended with their process.
func (w *pastWork) alwaysRedoesTemporaryChange(n *node) bool {
	return w.Renewed[n.task.Path] || (w.Temporary[n.task.Path] && !n.usesGeneralModule())
}

// undoMayHaveBegun reports whether the run was killed after a failure that makes the call's undo due. The journal records only
// the end of an undo.
func (w *pastWork) undoMayHaveBegun(pc pastCall) bool {
	if !pc.node.isUserTask() || !slices.ContainsFunc(w.engine.cfg.Past.Pending, pc.hasRegistered) || !pc.hasMadeChange() {
		return false
	}
	for key, recorded := range w.Tasks {
		endsWork := key.Host == pc.host || !pc.node.isInRollingBlock()
		if endsWork && w.FailedBeforeKill(key) && !recorded.Handled && recorded.End > pc.recorded.LastChange {
			return true
		}
	}
	return false
}

// hasRegistered reports whether the undo p comes from the call's own script.
func (pc pastCall) hasRegistered(p event.Pending) bool {
	o := p.Undo.Origin
	return o != nil && o.Hook == "" && p.Step == pc.node.task.Path && o.Host == pc.host && o.Item == pc.call.item
}
