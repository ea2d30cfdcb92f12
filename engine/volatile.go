package engine

import (
	"path"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Suppose that one task reads the current time, and another writes it to a file. The run will write other content than the plan
// has shown, which would normally make the plan stale. The user prevents that by setting volatile = true on the read.
//
// This file finds the tasks (nodes) that use such a volatile read. It makes their plans conditional, so that the approval covers
// other values too.

// markVolatile is called for each task in order, with the task's plan for one host.
func (p *planner) markVolatile(n *node, hp *HostPlan) {
	p.rememberIfRead(n, hp)
	if !p.hasReads.Load() { // There is no read that the task could use.
		return
	}
	for _, used := range n.referencedResults() {
		_, usesRead := p.reads.Load(used.Path)
		_, usesVolatileRead := p.volatile.Load(used.Path)
		if usesVolatileRead {
			p.markUseOfVolatileRead(n, hp, used)
		} else if usesRead && hp.mayAcceptOtherValues() {
			// If the plan turns out stale, the error suggests declaring this read as volatile.
			hp.possiblyVolatileReads = lists.AppendNew(hp.possiblyVolatileReads, path.Base(used.Path))
		}
	}
}

func (p *planner) rememberIfRead(n *node, hp *HostPlan) {
	if isRead(hp.footprint) {
		p.reads.Store(n.task.Path, true)
		p.hasReads.Store(true)
	}
	if hp.footprint.Volatile {
		p.volatile.Store(n.task.Path, true)
	}
}

func (p *planner) markUseOfVolatileRead(n *node, hp *HostPlan, read Ref) {
	switch {
	case isRead(hp.footprint):
		// A read with volatile arguments is volatile itself.
		p.volatile.Store(n.task.Path, true)
	case hp.isDeferred():
		// The task is planned only in the run. The changes that it would make now are hidden from the user, but a saved plan
		// compares them. They would differ every time, so drop them.
		hp.deferredChanges = nil
	case hp.mayAcceptOtherValues():
		hp.usesVolatileRead = true
		hp.showAsReadInRun(read)
	}
}

// mayAcceptOtherValues reports whether the plan has changes that are harmless or hidden. A dangerous change, such as a deletion,
// must be exactly the one that the user has seen.
func (h *HostPlan) mayAcceptOtherValues() bool {
	return h.listsOnlyHarmlessChanges() || len(h.deferredChanges) > 0
}

func (h *HostPlan) listsOnlyHarmlessChanges() bool {
	return len(h.Changes) > 0 && !slices.ContainsFunc(h.Changes, isDangerous)
}

// showAsReadInRun makes the plan conditional, so that its approval covers other values.
func (h *HostPlan) showAsReadInRun(read Ref) {
	if !h.isConditional() {
		h.Condition = "with the value that task " + path.Base(read.Path) + " reads in the run"
	}
}

// markUnreviewed does the same for a task that uses any result, volatile or not, if the plan is approved in advance. Nobody has
// read the planned value then, so the run may continue with the current one.
func (p *planner) markUnreviewed(n *node, hp *HostPlan) {
	if !p.e.cfg.Unreviewed || !hp.hasCertainValues() || !hp.listsOnlyHarmlessChanges() {
		return
	}
	if used := n.referencedResults(); len(used) > 0 {
		hp.showAsReadInRun(used[0])
	}
}
