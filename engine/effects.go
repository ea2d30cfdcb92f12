package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A task's plan may depend on what earlier tasks will do. For example, a service that is missing now may exist once an earlier
// task has installed packages. Each module therefore declares the effects that it can have, such as "installs packages". Later
// tasks learn of them in one of two ways:
//
//   - If the plan knows the earlier task's changes, later tasks see each change with its effects (asPlanned).
//   - If only the run will know the changes, the task is deferred. Later tasks must then expect every effect of its module.

func asPlanned(m module.Module, c module.Change) module.Planned {
	return traits.Planned(m.Spec().Name, traits.Of(m).Effects, c)
}

// deferredModules lists the modules of the deferred tasks so far, and their combined effects.
type deferredModules struct {
	names   []string
	effects module.Effect
}

func (d deferredModules) with(m module.Module) deferredModules {
	return deferredModules{append(slices.Clip(d.names), m.Spec().Name), d.effects | traits.Of(m).Effects}
}

// recordDeferredEffects adds the module of the planned task n to two lists, if the task's changes are not known:
//
//   - p.deferred has every such task, and is the list that most later tasks see.
//   - p.deferredBesidesFiles is the list that file tasks see. It omits tasks that write only the paths in their arguments,
//     because a deferred write to /etc/a does not matter to a task for /etc/b.
func (p *planner) recordDeferredEffects(n *node, taskPlan TaskPlan) {
	hostPlans := taskPlan.Hosts
	// If the runbook can handle a failure, a task that is certain to fail is deferred too. It will change nothing, so ignore it.
	if n.isInBlockOrIgnored() {
		hostPlans = slices.DeleteFunc(slices.Clone(hostPlans), HostPlan.failsForCertain)
	}
	deferredOnAllHosts := taskPlan.Deferred != ""
	if deferredOnAllHosts || slices.ContainsFunc(hostPlans, HostPlan.isUnpredictable) {
		p.deferred = p.deferred.with(n.task.Module)
		if n.isClusterWide() {
			p.unsure = true // The task may create guests, so later tasks cannot be sure which guests exist.
		}
	}
	if deferredOnAllHosts || slices.ContainsFunc(hostPlans, HostPlan.mayWriteUnlistedPaths) {
		p.deferredBesidesFiles = p.deferredBesidesFiles.with(n.task.Module)
	}
	// A hook runs before or after the task's changes. The plan does not know what it changes, so it counts as deferred.
	if slices.ContainsFunc(hostPlans, HostPlan.includesHook) {
		p.deferred = p.deferred.with(n.task.hookModule())
		p.deferredBesidesFiles = p.deferredBesidesFiles.with(n.task.hookModule())
	}
}

func (h HostPlan) mayWriteUnlistedPaths() bool {
	writesOnlyNamedPaths := h.footprint.Writes == traits.Listed
	createsParentDirectories := h.footprint.Parents
	return h.isUnpredictable() && (!writesOnlyNamedPaths || createsParentDirectories)
}

func (h HostPlan) includesHook() bool { return slices.ContainsFunc(h.Changes, isFromHook) }
