package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/expect"
)

// A rolling block may work on a node in place, without draining it. This file gives modules what they need for that
// decision: the planned work of the block, the modules that run before and after, and a journal record that keeps the
// decision across a resume.

// inPlaceRecord returns the journal record which says that the current rolling block works on a node in place, without
// draining it.
func (t *target) inPlaceRecord(node string) expect.InPlace {
	if roller, _ := t.b.roller(t.n.block); roller != nil {
		return expect.InPlace{Task: roller.task.Path, Node: node}
	}
	return expect.InPlace{}
}

// KeepInPlace implements expect.Keeper. It records that a node is not drained. During planning, the record is held
// back until the plan is approved.
func (t *target) KeepInPlace(node string) {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	if t.b.proposed.approved {
		t.e.recordInPlace(context.Background(), t.inPlaceRecord(node))
		return
	}
	t.b.proposed.inPlace = append(t.b.proposed.inPlace, t.inPlaceRecord(node))
}

// KeptInPlace implements expect.Keeper.
func (t *target) KeptInPlace(node string) bool {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	return slices.Contains(t.e.packages.inPlace, t.inPlaceRecord(node))
}

// RunsLater reports whether a later task may run the named module on a host. See expect.RunsLater.
func (t *target) RunsLater(name, host string) bool {
	return t.mayRunModule(name, host, func(n *node) bool { return n.index > t.n.index })
}

// RunsEarlierInBlock reports whether an earlier task of the same rolling block may run the named module on a host.
func (t *target) RunsEarlierInBlock(name, host string) bool {
	return t.n.block != nil && t.mayRunModule(name, host, func(n *node) bool { return n.block == t.n.block && n.index < t.n.index })
}

// mayRunModule reports whether a task selected by among may run the named module on a host. An unknown condition
// counts as true.
func (t *target) mayRunModule(name, host string, among func(*node) bool) bool {
	return slices.ContainsFunc(t.b.nodes, func(n *node) bool {
		if !among(n) || n.spec.Name != name || n.left != "" {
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
			e.tell(ctx, "", "", record)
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
