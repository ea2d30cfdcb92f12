package event

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// HookState says whether the after hook of a task was still due on a host at some time.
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
