package event

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// Suppose that a hook of run A silences the monitoring and registers an undo, and that A then fails. Another run executes that
// undo, so the monitoring is active again. A's journal still says that the hook has finished, but a resume of A must silence the
// monitoring again. This file corrects A's history when it is loaded for that resume.

// Reverted tells the history that another run has executed the undo p. Finished work is remembered in four places.
func (h *History) Reverted(p Pending) {
	// 1. The log of a Lua runbook's calls, from which a resume works out which calls to repeat.
	h.addCall(replay.Entry{Kind: replay.UndoRan, Key: p.callKey()})
	if isFromModule := p.Undo.Origin == nil; isFromModule { // The module's next plan finds the work again by itself.
		return
	}

	// 2. The results of Lua steps.
	p.forgetStepResults(h.Stages)

	// 3. The commands that ran before the controller rebooted, which a resume would skip.
	task, changedHost := p.Step, p.Subject()
	h.BeforeRestart = slices.DeleteFunc(slices.Clone(h.BeforeRestart), func(command Completed) bool {
		return command.Step == task && command.Host == changedHost
	})

	// 4. The progress of an HCL task.
	h.revertProgress(p)
}

// forgetStepResults deletes the results of the Lua steps that registered the undo, so that a resume runs them again.
func (p Pending) forgetStepResults(resultByLuaStep map[string]any) {
	if p.Undo.Origin == nil {
		return
	}
	for _, luaStep := range p.Undo.Origin.Steps {
		delete(resultByLuaStep, luaStep)
	}
}
