package engine

import (
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A volatile read is a read-only task that sets volatile = true, because its output differs every time, as the current time
// does. A task that uses such an output gets other arguments in the run than in the plan, which must not make the plan stale.
// So the planner marks that task (markVolatile), and a saved plan does not compare its values (keepComparedValues).
//
// A node is a task, and a HostPlan is its plan for one host. A deferred task is planned only in the run. Its hiddenChanges
// are those that it would make now: they are not shown, but a saved plan compares them.

// markVolatile is called for each planned task in order. It remembers the reads, and marks the tasks that use them.
func (p *planner) markVolatile(n *node, hp *HostPlan) {
	if isRead(hp.footprint) {
		p.reads.Store(n.task.Path, true)
		p.hasReads.Store(true)
	}
	if hp.footprint.Volatile {
		p.volatile.Store(n.task.Path, true)
	}
	if !p.hasReads.Load() {
		return
	}
	for _, used := range n.referencedResults() {
		_, usesRead := p.reads.Load(used.Path)
		_, usesVolatileRead := p.volatile.Load(used.Path)
		if usesVolatileRead {
			p.markUseOfVolatileRead(n, hp, used)
		} else if usesRead && hp.hasValuesThatMayVary() {
			// If the plan turns out stale, the error suggests declaring this read as volatile.
			hp.possiblyVolatileReads = lists.AppendNew(hp.possiblyVolatileReads, path.Base(used.Path))
		}
	}
}

func (p *planner) markUseOfVolatileRead(n *node, hp *HostPlan, read Ref) {
	switch {
	case isRead(hp.footprint): // A read with volatile arguments is volatile itself.
		p.volatile.Store(n.task.Path, true)
	case hp.isDeferred(): // Its hidden changes would differ every time. Nobody has seen them, so they can be dropped.
		hp.hiddenChanges = nil
	case hp.hasValuesThatMayVary():
		hp.usesVolatileRead = true
		hp.showAsReadInRun(read)
	}
}

func (h *HostPlan) hasValuesThatMayVary() bool {
	return h.listsOnlyHarmlessChanges() || len(h.hiddenChanges) > 0
}

// listsOnlyHarmlessChanges reports whether there are changes, and all may get other values. A dangerous change must be the one
// shown.
func (h *HostPlan) listsOnlyHarmlessChanges() bool {
	return len(h.Changes) > 0 && !slices.ContainsFunc(h.Changes, isDangerous)
}

// showAsReadInRun makes the plan conditional, so that its approval covers other values.
func (h *HostPlan) showAsReadInRun(read Ref) {
	if !h.isConditional() {
		h.Condition = "with the value that task " + path.Base(read.Path) + " reads in the run"
	}
}

// markUnreviewed makes the plan of a task that uses any result conditional, if the plan is approved in advance. Nobody has read
// the planned value then, so an unattended run may continue with the current one.
func (p *planner) markUnreviewed(n *node, hp *HostPlan) {
	if !p.e.cfg.Unreviewed || !hp.hasCertainValues() || !hp.listsOnlyHarmlessChanges() {
		return
	}
	if used := n.referencedResults(); len(used) > 0 {
		hp.showAsReadInRun(used[0])
	}
}

// keepComparedValues reduces h to the changes that the digest of a saved plan covers. Normally these are all changes, listed
// or not. If the task uses a volatile read, its own changes keep only the fields that the read cannot alter.
func (h *HostPlan) keepComparedValues() {
	if !h.usesVolatileRead {
		h.Changes = slices.Concat(h.Changes, h.hiddenChanges)
		return
	}
	h.Changes = lists.Map(withoutQuestions(h.Changes), func(c module.Change) module.Change {
		if isFromHook(c) {
			return c
		}
		return module.Change{Host: c.Host, Action: c.Action, Risk: c.Risk, Before: c.Before}
	})
}

// withHosts copies a plan, and applies an edit such as keepComparedValues to each copied HostPlan.
func (p *Plan) withHosts(edit func(*HostPlan)) *Plan {
	edited := *p
	edited.Tasks = slices.Clone(p.Tasks)
	for i := range edited.Tasks {
		hosts := slices.Clone(edited.Tasks[i].Hosts)
		for j := range hosts {
			edit(&hosts[j])
		}
		edited.Tasks[i].Hosts = hosts
	}
	return &edited
}
