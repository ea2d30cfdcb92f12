package incidents

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// trial selects the functions that the next reading tries.
func (w *Watch) trial(t module.Target) incident.FunctionTests {
	trial := incident.FunctionTests{Scope: w.scope}
	if w.record != nil {
		trial.Pending = slices.Concat(w.record.Open, w.doubts)
	}
	if block := t.Block(); block != nil {
		working := func(node string) bool { return t.Upgrade().Activity(node) != module.Idle } // a node that soaks is tried
		trial.Busy = slices.Concat(lists.Filter(block.Away, working), w.unfinished)
	}
	return trial
}

// useScope sets the scope of trials until restore is called.
func (w *Watch) useScope(scope incident.Scope) (restore func()) {
	w.scope = scope
	return func() { w.scope = incident.DuringUpdate }
}

// leaveUntried keeps a host's functions from being tried between two steps of its upgrade, until restore is called.
func (w *Watch) leaveUntried(host string) (restore func()) {
	if w.begun[host] {
		w.unfinished = []string{host}
	}
	w.begun[host] = true
	return func() { w.unfinished = nil }
}

func scopeAt(how module.Ending) incident.Scope {
	if how == module.BlockFailed { // the failure is not delayed by a wait
		return incident.OnlyPending
	}
	return incident.EndOfUpdate
}

// closeRepaired ends the incidents of functions that work again.
func (w *Watch) closeRepaired(t module.Target) {
	for _, i := range lists.Filter(w.record.Open, w.reading.Repaired) {
		t.Warn(i.Node, "the incident "+i.Problem().Name()+" is closed, because the failed feature works again")
		w.outdated = true
	}
	w.record.Open = slices.DeleteFunc(w.record.Open, w.reading.Repaired)
}
