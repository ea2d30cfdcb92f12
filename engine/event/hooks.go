package event

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// A task may have an after hook, a script that must follow its changes. The type Folding, the builder of a History, tracks for
// each task and host whether that hook has yet to run, so that a resume can run it.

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
	taskOnHost := Owed{Step: e.Step, Host: e.Host}
	f.hooks[taskOnHost] = HookState{Step: e.Step, Host: e.Host, Due: due, At: e.Time}
}

func (f *Folding) hookStates() []HookState {
	return slices.SortedFunc(maps.Values(f.hooks), func(a, b HookState) int {
		return cmp.Or(cmp.Compare(a.Step, b.Step), cmp.Compare(a.Host, b.Host))
	})
}
