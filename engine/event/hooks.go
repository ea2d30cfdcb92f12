package event

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/plan/replay"
)

// While Folding reads a journal into a History, it tracks work that a resume must still do or repeat: after hooks that have
// not run yet, and Lua steps whose temporary change has been reverted.

// HookState records whether a task's after hook still had to run on a host at the time At.
type HookState struct {
	Step string    `json:"step"`
	Host string    `json:"host"`
	Due  bool      `json:"due,omitempty"`
	At   time.Time `json:"at"`
}

func (f *Folding) setHook(e Event, due bool) {
	if f.hooks == nil {
		f.hooks = map[Owed]HookState{}
	}
	f.hooks[Owed{e.Step, e.Host}] = HookState{Step: e.Step, Host: e.Host, Due: due, At: e.Time}
}

func (f *Folding) hookStates() []HookState {
	return slices.SortedFunc(maps.Values(f.hooks), func(a, b HookState) int {
		return cmp.Or(cmp.Compare(a.Step, b.Step), cmp.Compare(a.Host, b.Host))
	})
}

// Reverted records that another run has reverted a temporary change of this run. A resume must then repeat the work
// that made the change.
func (h *History) Reverted(p Pending) {
	h.addCall(replay.Entry{Kind: replay.Reverted, Key: p.callKey()})
	if p.Undo.Origin == nil {
		return
	}
	p.forgetStepResults(h.Stages)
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
