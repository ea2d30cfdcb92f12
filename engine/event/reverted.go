package event

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/replay"
)

// Reverted updates h after another run has reverted a temporary change of this run. A resume must then repeat the work
// that made the change.
func (h *History) Reverted(p Pending) {
	h.addCall(replay.Entry{Kind: replay.UndoRan, Key: p.callKey()})
	if p.Undo.Origin == nil { // The undo is from a module, whose next plan finds the work again by itself.
		return
	}
	p.forgetStepResults(h.Stages)
	// A resume skips the commands that ran before the controller's reboot. This task's commands must run again.
	h.BeforeRestart = slices.DeleteFunc(slices.Clone(h.BeforeRestart), func(c Completed) bool {
		return c.Step == p.Step && c.Host == p.Subject()
	})
}

// forgetStepResults deletes the results of the Lua steps that registered the undo, so that a resume runs them again.
func (p Pending) forgetStepResults(stages map[string]any) {
	if p.Undo.Origin == nil {
		return
	}
	for _, step := range p.Undo.Origin.Steps {
		delete(stages, step)
	}
}
