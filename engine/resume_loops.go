package engine

import (
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a loop calls the runbook "back up, then remove" for the guests [a, b], and the run stops after the backup of a.
// The journal only says that the backup of item 0 is finished. If the list is [b] at the resume, skipping that backup would
// remove b without one. This file refuses such a resume.

// refuseIfLoopItemMoved refuses to treat a task as finished if it has run for another item. pc is the task as the resume has
// evaluated it, with its recorded progress. decision is what the resume would otherwise do with the task.
func (w *pastWork) refuseIfLoopItemMoved(pc pastCall, decision resume.Decision) error {
	n := pc.node
	isCalledInLoop := n.task.LoopItem != nil
	staysFinished := w.engine.cfg.OnDoubt == resume.ChoiceContinue && decision.Action != resume.StartOver
	if !isCalledInLoop || !staysFinished || !pc.hasMadeChange() {
		return nil
	}
	if w.hasFinishedHost(n, pc.call.host) {
		return nil // The task's rolling block is done with this host, so the tasks after it are skipped too.
	}
	if !w.hasOtherLoopItem(pc) {
		return nil
	}
	return n.refuseResume(pc.call.host,
		"the task has run for another item than the one that now has its position in the loop",
		"the same items in the same order",
		"resume with --on-doubt=start-over, or start a new run",
	)
}

// hasOtherLoopItem evaluates the loop's item with the run's original results and with the present ones. It reports whether
// the two are known to differ.
func (w *pastWork) hasOtherLoopItem(pc pastCall) bool {
	original := pc.scope
	original.Results = w.originalResults()
	before, now := pc.node.task.LoopItem(original), pc.node.task.LoopItem(pc.scope)
	if !now.IsWhollyKnown() || now.IsNull() || now.RawEquals(before) {
		return false
	}
	if !before.IsWhollyKnown() { // The original item is lost, so only different arguments prove a shift.
		return pc.call.known() && w.compareArguments(pc) == identity.Different
	}
	return true
}
