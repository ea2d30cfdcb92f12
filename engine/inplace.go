package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/expect"
)

// A rolling block may work on a host in place, without draining it. This file gives modules what they need for that decision:
// the planned work of the block, the modules that run before and after, and a journal record that keeps the decision across a
// resume.
//
// The decision depends on the packages that the host gets, so it is approved, stored and locked together with their versions
// (packages.go). In a target, t.e is the engine, t.b the runbook and t.n the current task.

// inPlaceRecord returns the journal record which says that the current rolling block does not drain a host.
func (t *target) inPlaceRecord(host string) expect.InPlace {
	if drainTask := t.b.drainTaskOf(t.n.block); drainTask != nil {
		return expect.InPlace{Task: drainTask.task.Path, Node: host}
	}
	return expect.InPlace{}
}

// KeepInPlace implements expect.Keeper. It records that a host is not drained. During planning, the record is held
// back until the plan is approved.
func (t *target) KeepInPlace(host string) {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	if t.b.proposed.approved {
		t.e.recordInPlace(context.Background(), t.inPlaceRecord(host))
		return
	}
	t.b.proposed.inPlace = append(t.b.proposed.inPlace, t.inPlaceRecord(host))
}

// KeptInPlace implements expect.Keeper.
func (t *target) KeptInPlace(host string) bool {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	return slices.Contains(t.e.packages.inPlace, t.inPlaceRecord(host))
}

// RunsLater reports whether a later task may run the named module on a host. See expect.RunsLater.
func (t *target) RunsLater(name, host string) bool {
	return t.mayRunModule(name, host, func(n *node) bool { return n.index > t.n.index })
}

// RunsEarlierInBlock reports whether an earlier task of the same rolling block may run the named module on a host.
func (t *target) RunsEarlierInBlock(name, host string) bool {
	return t.n.isInRollingBlock() && t.mayRunModule(name, host, func(n *node) bool { return n.block == t.n.block && n.index < t.n.index })
}

// mayRunModule reports whether a task selected by among may run the named module on a host. An unknown condition
// counts as true.
func (t *target) mayRunModule(name, host string, among func(*node) bool) bool {
	return slices.ContainsFunc(t.b.nodes, func(n *node) bool {
		if !among(n) || n.spec.Name != name || n.isDeselected() {
			return false
		}
		if n.task.When == nil {
			return true
		}
		holds, unknown, problems := n.task.When(t.e.scope(t.b, n, t.b.host(host), nil, t.results))
		return holds || unknown != nil || problems.HasErrors()
	})
}

// recordInPlace stores new records and writes them to the journal. The caller must hold e.packages.mu.
func (e *Engine) recordInPlace(ctx context.Context, records ...expect.InPlace) {
	for _, record := range records {
		if !slices.Contains(e.packages.inPlace, record) {
			e.packages.inPlace = append(e.packages.inPlace, record)
			e.tell(ctx, noStep, noHost, record)
		}
	}
}

// publishBlockWork stores the planned changes of each host of a rolling block. Supporting tasks, such as the drain,
// read them before the order of the hosts is decided.
func (b *book) publishBlockWork(block *Rolling, hosts []string, works map[string]*hostWork) {
	roll := module.Roll{Block: block.Name, Planning: true}
	for _, host := range hosts {
		w := works[host]
		roll.Hosts = append(roll.Hosts, module.RollHost{Name: host, Work: w.changes, Unknown: w.unknown, Idle: w.idle})
	}
	b.rolls.Store(block, roll)
}
