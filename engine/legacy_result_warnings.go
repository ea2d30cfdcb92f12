package engine

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// warnOfLegacyResultScope warns if a task would have acted differently in older versions of pxrun. There, a result's
// changed, failed and status meant "on any host". Now they refer to the current host. The old meaning is called the legacy
// scope, and Scope.AllHosts selects it when an expression is evaluated.
func (p *planner) warnOfLegacyResultScope(ctx context.Context, n *node, plans []HostPlan) {
	if p.onlyLooksForWork() || p.isDriftCheck() || n.hasOneResultForAllHosts() {
		return
	}
	results := p.likely.view()                     // These assume that every planned change is made.
	sources := p.sourcesOutside(n, n.task.Follows) // The tasks whose "changed" n uses.
	if hosts := p.hostsAffectedByScope(n, sources, plans, results); len(hosts) > 0 {
		p.warnAboutTask(ctx, n, "task "+n.task.Name+" reacts only to changes on its own host. Earlier versions of pxrun would also "+
			"have acted on "+humanize.Few(hosts, 5)+". To get the old behaviour, use \"any_changed\" instead of \"changed\". "+
			"To keep the current behaviour without this warning, use task.NAME.results[self.name].changed")
		return
	}
	p.warnOfLegacyFailureScope(ctx, n, plans, results)
}

// warnOfLegacyFailureScope is the part of that warning that concerns "failed". The plan cannot know which tasks will fail,
// so it assumes that each task whose failure n handles fails on another host.
func (p *planner) warnOfLegacyFailureScope(ctx context.Context, n *node, plans []HostPlan, results map[string]TaskResult) {
	sources := lists.Filter(p.sourcesOutside(n, n.task.Handles), func(source *node) bool {
		certain, known := p.results.view()[source.task.Name]
		mayStillFail := !known || certain.Forecast // A forecast has some outputs of a task, but not whether it succeeds.
		hasOtherHosts := len(results[source.task.Name].Hosts) > 1
		return source.task.OnFailure != Stop && hasOtherHosts && mayStillFail
	})
	results = maps.Clone(results)
	for _, source := range sources {
		failed := results[source.task.Name]
		failed.Failed = true
		failed.Status = event.Failed
		results[source.task.Name] = failed
	}
	if hosts := p.hostsAffectedByScope(n, sources, plans, results); len(hosts) > 0 {
		p.warnAboutTask(ctx, n, "task "+n.task.Name+" reacts only to a failure on its own host. "+
			"Earlier versions of pxrun would have acted on "+
			humanize.Few(hosts, 5)+" after a failure on any host. To get the old behaviour, use \"any_failed\" instead of \"failed\"")
	}
}

// sourcesOutside returns the tasks with these paths that are not in n's rolling block. Within a rolling block, results
// have always referred to the current host.
func (p *planner) sourcesOutside(n *node, paths []string) (sources []*node) {
	for _, path := range paths {
		if source := p.b.byPath(path); source != nil && (!n.isInRollingBlock() || source.block != n.block) {
			sources = append(sources, source)
		}
	}
	return sources
}

// hostsAffectedByScope evaluates the task with the old and the new meaning of results, and lists the hosts on which
// the two differ.
func (p *planner) hostsAffectedByScope(n *node, sources []*node, plans []HostPlan, results map[string]TaskResult) (hosts []string) {
	if len(sources) == 0 {
		return nil
	}
	for _, host := range slices.Compact(lists.Map(plans, func(h HostPlan) string { return h.Host })) {
		if hasLeftRun := p.dropped[host] != ""; hasLeftRun {
			continue
		}
		if n.differsWithLegacyScope(p.e.scope(p.b, n, p.b.host(host), nil, results)) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// differsWithLegacyScope reports whether an item would have run with the old meaning, and now has other arguments or is skipped.
func (n *node) differsWithLegacyScope(newScope Scope) bool {
	oldScope := newScope
	oldScope.AllHosts = true
	items, _, _ := n.evaluateItems(newScope)
	for _, item := range items {
		newScope.Item, oldScope.Item = item, item
		now, before := n.evaluate(newScope, n.task.When), n.evaluate(oldScope, n.task.When)
		wouldHaveRun := before.skip == "" && !before.problems.HasErrors() && !before.unknownCondition
		if now.known() && wouldHaveRun && !reflect.DeepEqual(now.args, before.args) { // A skipped call has no arguments.
			return true
		}
	}
	return false
}
