package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// An effect (traits.Effect) is a kind of consequence that a module declares for its changes, such as "installs packages". Later
// tasks are planned with the effects of earlier ones. For a deferred task, whose changes only the run knows, they must allow
// for every effect of its module.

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
	if n.isInBlockOrIgnored() { // A tolerated failure is listed as deferred too, but will change nothing.
		tp.Hosts = slices.DeleteFunc(slices.Clone(tp.Hosts), HostPlan.failsForCertain)
	}
	if tp.Deferred != "" || slices.ContainsFunc(tp.Hosts, HostPlan.isUnpredictable) {
		p.deferred = p.deferred.with(n.task.Module)
		p.unsure = p.unsure || n.isClusterWide() // Such a task may create guests, so later tasks are unsure which exist.
	}
	// File tasks get this shorter list (see planCall), because file tasks for other paths cannot affect them.
	if tp.Deferred != "" || slices.ContainsFunc(tp.Hosts, HostPlan.mayWriteUnlistedPaths) {
		p.deferredBesidesFiles = p.deferredBesidesFiles.with(n.task.Module)
	}
	if slices.ContainsFunc(tp.Hosts, func(h HostPlan) bool { return slices.ContainsFunc(h.Changes, isFromHook) }) {
		p.deferred = p.deferred.with(n.task.hookModule())
		p.deferredBesidesFiles = p.deferredBesidesFiles.with(n.task.hookModule())
	}
}

func (h HostPlan) mayWriteUnlistedPaths() bool {
	createsParentDirectories := h.footprint.Parents
	return h.isUnpredictable() && (h.footprint.Writes != traits.Listed || createsParentDirectories)
}

// DeferredEffects implements traits.Deferrer.
func (t *target) DeferredEffects() traits.Effect { return t.deferred.effects }
