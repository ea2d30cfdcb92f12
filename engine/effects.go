package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// asPlanned combines a change with the effects that its module declares. Later tasks see planned changes in this form.
func asPlanned(m module.Module, c module.Change) module.Planned {
	return traits.Planned(m.Spec().Name, traits.Of(m).Effects, c)
}

// deferredModules lists the modules of earlier tasks whose changes are not known yet, and their combined possible
// effects.
type deferredModules struct {
	names   []string
	effects traits.Effect
}

func (d deferredModules) with(m module.Module) deferredModules {
	return deferredModules{append(slices.Clip(d.names), m.Spec().Name), d.effects | traits.Of(m).Effects}
}

// recordDeferredEffects tells the later tasks of a plan that the changes of a task, or of its hooks, are not known yet.
func (p *planner) recordDeferredEffects(n *node, tp TaskPlan) {
	if n.isInBlockOrIgnored() {
		tp.Hosts = slices.DeleteFunc(slices.Clone(tp.Hosts), HostPlan.failsForCertain)
	}
	if tp.Deferred != "" || slices.ContainsFunc(tp.Hosts, HostPlan.isUnpredictable) {
		p.deferred = p.deferred.with(n.task.Module)
		p.unsure = p.unsure || n.whole() // A cluster-wide task is deferred.
	}
	// The second list omits the tasks that write only the paths which they name.
	writesMore := func(h HostPlan) bool {
		return h.isUnpredictable() && (h.footprint.Writes != traits.Listed || h.footprint.Parents)
	}
	if tp.Deferred != "" || slices.ContainsFunc(tp.Hosts, writesMore) {
		p.deferredBesidesFiles = p.deferredBesidesFiles.with(n.task.Module)
	}
	hooked := func(c module.Change) bool { return c.Hook != "" }
	if slices.ContainsFunc(tp.Hosts, func(h HostPlan) bool { return slices.ContainsFunc(h.Changes, hooked) }) {
		p.deferred = p.deferred.with(n.task.hookModule())
		p.deferredBesidesFiles = p.deferredBesidesFiles.with(n.task.hookModule())
	}
}

// DeferredEffects implements traits.Deferrer.
func (t *target) DeferredEffects() traits.Effect { return t.deferred.effects }
