package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// checkSameLoopItem refuses to count one item's finished task for another item. The journal names the tasks of a runbook
// that is called in a loop by position, so the other item would run only the later tasks: a removal without its backup.
func (w *pastWork) checkSameLoopItem(pc pastCall, decision resume.Decision) error {
	n := pc.n
	staysFinished := w.e.cfg.OnDoubt == resume.ChoiceContinue && decision.Action != resume.StartOver
	if n.task.LoopItem == nil || !staysFinished || !pc.t.HasMade(pc.c.item) {
		return nil
	}
	if n.block != nil && w.e.finishedBefore(w.b, n.block, pc.c.host) {
		return nil
	}
	original := pc.scope
	original.Results = w.originalResults()
	before, now := n.task.LoopItem(original), n.task.LoopItem(pc.scope)
	if !now.IsWhollyKnown() || now.IsNull() || now.RawEquals(before) {
		return nil
	}
	if !before.IsWhollyKnown() && (!pc.c.known() || w.compareArguments(pc) != identity.Different) {
		return nil
	}
	return &module.Refusal{
		Host: pc.c.host, Gate: "resume task " + n.task.Name,
		Saw:  "the task has run for another item than the one that now has its position in the loop",
		Want: "the same items in the same order",
		Fix:  "resume with --on-doubt=start-over, or start a new run",
	}
}
