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
	certain := make(map[string]HostResult, len(hosts))
	likely := make(map[string]HostResult, len(hosts))
	unknownHosts := 0
	for len(plans) > 0 {
		host := plans[0].Host
		count := slices.IndexFunc(plans, func(h HostPlan) bool { return h.Host != host })
		if count < 0 {
			count = len(plans)
		}
		certain[host], likely[host] = n.joinPredictions(plans[:count])
		if p.lacksResult(n, plans[:count]) {
			unknownHosts++
		}
		plans = plans[count:]
	}
	if hasOneResultForAll := n.whole() || n.once(); hasOneResultForAll {
		spreadResult(certain, hosts)
		spreadResult(likely, hosts)
	}
	p.likely.put(n.task, likely)
	_, alreadyPublished := p.results.view()[n.task.Name] // An older prediction must not stay in place.
	if alreadyPublished || p.isKnownOnEnoughHosts(n, unknownHosts, len(hosts)) {
		p.results.put(n.task, certain)
	}
}

// isKnownOnEnoughHosts reports whether later tasks can use a result that is unknown on some of the task's hosts.
func (p *planner) isKnownOnEnoughHosts(n *node, unknown, total int) bool {
	switch {
	case unknown >= total:
		return false
	case unknown == 0:
		return true
	case n.whole() || n.once(): // A cluster-wide or run_once task has one result for all hosts.
		return false
	}
	// Checks for drift and old saved plans use a partial result only in a rolling block.
	return p.considersEarlierTasks() || n.block != nil
}

// lacksResult reports whether nothing at all is known of a task's result on a host, not even the keys of its items.
func (p *planner) lacksResult(n *node, plans []HostPlan) bool {
	if n.task.Items != nil && p.considersEarlierTasks() {
		return plans[0].itemsUnknown
	}
	return slices.ContainsFunc(plans, func(h HostPlan) bool { return h.result == nil })
}

// spreadResult copies the result of a cluster-wide or run_once task to all hosts, from the last host for which it was
// planned. An earlier forecast (an uncertain result) takes precedence, because that host may run the task.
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
func (n *node) joinPredictions(plans []HostPlan) (certain, likely HostResult) {
	if len(plans) == 0 || plans[0].itemsUnknown {
		return n.unknownResult(), n.unknownResult()
	}
	items := make([]*Item, len(plans))
	certains := make([]HostResult, len(plans))
	likelies := make([]HostResult, len(plans))
	for i, h := range plans {
		isForWholeTask := h.Item == "" && len(plans) == 1 // For example, the for_each is empty.
		if n.task.Items != nil && !isForWholeTask {
			items[i] = &Item{Key: h.Item}
		}
		if h.result == nil {
			certains[i] = n.unknownResult()
		} else {
			certains[i] = *h.result
		}
		likelies[i] = h.likelyResult(certains[i])
	}
	certain = joinResults(items, certains)
	likely = joinResults(items, likelies)
	if i := slices.IndexFunc(plans, func(h HostPlan) bool { return h.replaysFailure || h.failsForCertain() }); i >= 0 {
		return withFailure(certain, certains[i]), withFailure(likely, certains[i])
	}
	return certain, likely
}

// withFailure is the result of a task of which one item has failed.
func withFailure(all, item HostResult) HostResult {
	all.Status = item.Status
	all.Error = item.Error
	all.Failed = true
	return all
}

// likelyResult completes a forecast, of which only some outputs are certain, by assuming that the plan comes true.
func (h HostPlan) likelyResult(certain HostResult) HostResult {
	switch {
	case !certain.Forecast || h.Deferred != "" || h.Error != "":
		return certain
	case len(acts(h.Changes)) > 0:
		return HostResult{Status: event.Changed, Changed: true, Outputs: certain.Outputs}
	case h.Skipped != "":
		return HostResult{Status: event.Skipped}
	case h.resultInCurrentState != nil && !h.resultInCurrentState.Forecast: // A conditional task probably finds what it finds now.
		return *h.resultInCurrentState
	}
	return HostResult{Status: event.OK, Outputs: certain.Outputs}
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
