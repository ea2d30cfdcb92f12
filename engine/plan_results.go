package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// This file predicts the results of tasks, so that later tasks can be planned. planner.results holds what is certain,
// and planner.likely assumes that every planned change is made. The run never uses a predicted result.
//
// The plans of a task's items are joined into one result for each host. A result with Forecast set is incomplete: at most some
// of its outputs are known. A task that is missing from planner.results is entirely unknown to later tasks.

func (p *planner) putSkipped(n *node, hosts []string) {
	skipped := make(map[string]HostResult, len(hosts))
	for _, host := range hosts {
		skipped[host] = HostResult{Status: event.Skipped}
	}
	p.results.put(n.task, skipped)
	if !n.task.Unreferenced {
		p.likely.put(n.task, skipped)
	}
}

// putResults publishes a task's predicted results to later tasks. plans must be grouped by host.
func (p *planner) putResults(n *node, hosts []string, plans []HostPlan) {
	if n.task.Unreferenced && !p.b.scripted { // No task uses the result. A Lua script always gets it.
		return
	}
	known := make(map[string]HostResult, len(hosts))
	likely := make(map[string]HostResult, len(hosts))
	unknownHosts := 0
	for len(plans) > 0 {
		host := plans[0].Host
		count := slices.IndexFunc(plans, func(h HostPlan) bool { return h.Host != host })
		if count < 0 {
			count = len(plans)
		}
		known[host], likely[host] = n.joinPredictions(plans[:count])
		if p.lacksResult(n, plans[:count]) {
			unknownHosts++
		}
		plans = plans[count:]
	}
	if n.hasOneResultForAllHosts() {
		spreadResult(known, hosts)
		spreadResult(likely, hosts)
	}
	p.likely.put(n.task, likely)
	// A planner that starts during a run has the results so far. An older result of this task must not stay in place.
	_, alreadyPublished := p.results.view()[n.task.Name]
	if alreadyPublished || p.isKnownOnEnoughHosts(n, unknownHosts, len(hosts)) {
		p.results.put(n.task, known)
	}
}

// isKnownOnEnoughHosts reports whether later tasks can use a result that is unknown on some of the task's hosts.
func (p *planner) isKnownOnEnoughHosts(n *node, unknown, total int) bool {
	switch {
	case unknown >= total:
		return false
	case unknown == 0:
		return true
	case n.hasOneResultForAllHosts():
		return false
	}
	return p.usesPartialResults() || n.isInRollingBlock()
}

// usesPartialResults reports whether later tasks may use a result that is known for only some hosts or items. A check for
// drift does not, and neither does a plan that must match the saved plan of an older version.
func (p *planner) usesPartialResults() bool { return p.considersEarlierTasks() }

// lacksResult reports whether nothing at all is known of a task's result on a host, not even the keys of its items.
func (p *planner) lacksResult(n *node, plans []HostPlan) bool {
	if n.task.Items != nil && p.usesPartialResults() {
		return plans[0].itemsUnknown
	}
	return slices.ContainsFunc(plans, func(h HostPlan) bool { return h.result == nil })
}

// spreadResult gives all hosts the one result of a cluster-wide or run_once task. A run_once task is planned for one host after
// another until one is sure to run it, so the last result counts. But if an earlier host has a forecast, that host may run the
// task instead, and the shared result is only that forecast.
func spreadResult(results map[string]HostResult, hosts []string) {
	var shared HostResult
	for _, host := range hosts {
		if r, planned := results[host]; planned && !shared.Forecast {
			shared = r
		}
	}
	for _, host := range hosts {
		results[host] = shared
	}
}

// joinPredictions gives the result of a task on one host: as far as it is certain, and if its planned changes are made.
func (n *node) joinPredictions(plans []HostPlan) (known, likely HostResult) {
	if len(plans) == 0 || plans[0].itemsUnknown {
		return n.unknownResult(), n.unknownResult()
	}
	items := make([]*Item, len(plans))
	knownByItem := make([]HostResult, len(plans))
	likelyByItem := make([]HostResult, len(plans))
	for i, h := range plans {
		isForWholeTask := h.Item == "" && len(plans) == 1 // For example, the for_each is empty.
		if n.task.Items != nil && !isForWholeTask {
			items[i] = &Item{Key: h.Item}
		}
		if h.result == nil {
			knownByItem[i] = n.unknownResult()
		} else {
			knownByItem[i] = *h.result
		}
		likelyByItem[i] = h.likelyResult(knownByItem[i])
	}
	known = joinResults(items, knownByItem)
	likely = joinResults(items, likelyByItem)
	// An item has failed before a resume, or is sure to fail in the run.
	if i := slices.IndexFunc(plans, func(h HostPlan) bool { return h.replaysFailure || h.failsForCertain() }); i >= 0 {
		return withFailure(known, knownByItem[i]), withFailure(likely, knownByItem[i])
	}
	return known, likely
}

// withFailure is the result of a task of which one item has failed.
func withFailure(all, item HostResult) HostResult {
	all.Status = item.Status
	all.Error = item.Error
	all.Failed = true
	return all
}

// likelyResult completes a forecast, of which only some outputs are certain, by assuming that the plan comes true.
func (h HostPlan) likelyResult(known HostResult) HostResult {
	switch {
	case !known.Forecast || h.isDeferred() || h.hasError():
		return known
	case len(withoutQuestions(h.Changes)) > 0:
		return HostResult{Status: event.Changed, Changed: true, Outputs: known.Outputs}
	case h.isSkipped():
		return HostResult{Status: event.Skipped}
	case h.resultInCurrentState != nil && !h.resultInCurrentState.Forecast: // A conditional task probably finds what it finds now.
		return *h.resultInCurrentState
	}
	return HostResult{Status: event.OK, Outputs: known.Outputs}
}

// unknownResult is the result of a task of which the plan knows nothing.
func (n *node) unknownResult() HostResult {
	outputs := map[string]cty.Value{}
	for _, f := range n.task.Module.Outputs().Fields() {
		outputs[f.Name] = cty.DynamicVal
	}
	r := HostResult{Status: event.Deferred, Forecast: true, Outputs: cty.ObjectVal(outputs)}
	if n.task.Items != nil {
		r.Items = cty.DynamicVal
	}
	return r
}
