package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// A task may use the result of an earlier one, as in `when = task.conf.changed`. To plan it, the planner must predict that
// result. After planning a task (node), it therefore stores two predictions for each host:
//
//   - The known result, in planner.results, has only what is certain. If it has gaps, it is marked as a Forecast.
//   - The likely result, in planner.likely, assumes that every planned change is made.
//
// Both serve only to plan later tasks. The run uses the real results.
//
// A result is partial if it is known for only some hosts or items. Partial results are allowed if considersEarlierTasks is true,
// which is the normal case. It is false only in a check for drift, and for the saved plan of an older version of pxrun.

// putResults stores both predictions. A task has one plan for each host and for_each item; plans must be grouped by host.
func (p *planner) putResults(n *node, hosts []string, plans []HostPlan) {
	if n.task.Unreferenced && !p.b.scripted { // No task uses the result. A Lua script always gets it.
		return
	}
	known := make(map[string]HostResult, len(hosts))
	likely := make(map[string]HostResult, len(hosts))
	unknownHosts := 0
	for len(plans) > 0 {
		host := plans[0].Host
		var ofHost []HostPlan
		ofHost, plans = cutPlansOfHost(plans, host)
		known[host], likely[host] = n.joinPredictions(ofHost)
		if p.lacksResult(n, ofHost) {
			unknownHosts++
		}
	}
	if n.hasOneResultForAllHosts() {
		spreadResult(known, hosts)
		spreadResult(likely, hosts)
	}
	p.likely.put(n.task, likely)

	// If too little is known, the task gets no entry, which makes it entirely unknown to later tasks. But a planner that starts
	// during a run may already have an older entry, and must replace it.
	_, hasOlderEntry := p.results.view()[n.task.Name]
	if hasOlderEntry || p.isKnownOnEnoughHosts(n, unknownHosts, len(hosts)) {
		p.results.put(n.task, known)
	}
}

// putSkipped takes the place of putResults for a task that is skipped on all hosts.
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

func cutPlansOfHost(plans []HostPlan, host string) (leading, rest []HostPlan) {
	for i := range plans {
		if plans[i].Host != host {
			return plans[:i], plans[i:]
		}
	}
	return plans, nil
}

// lacksResult reports whether a task's result on one host counts as unknown. Where partial results are allowed, a for_each
// task needs only the keys of its items. Otherwise every item needs a result.
func (p *planner) lacksResult(n *node, plans []HostPlan) bool {
	if n.task.Items != nil && p.considersEarlierTasks() {
		return plans[0].itemsUnknown
	}
	return slices.ContainsFunc(plans, func(h HostPlan) bool { return h.result == nil })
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
	return p.considersEarlierTasks() || n.isInRollingBlock()
}

// spreadResult gives all hosts the one result of a cluster-wide or run_once task. A run_once task may have several entries in
// results: if pve1 skips it, it is planned for pve2, and so on until a host is sure to run it. All hosts get the result of that
// last host, unless an earlier host's result is a forecast.
func spreadResult(results map[string]HostResult, hosts []string) {
	var shared HostResult
	for _, host := range hosts {
		if r, planned := results[host]; planned {
			shared = r
		}
		if shared.Forecast { // This host may or may not run the task, so the results of later hosts are not certain.
			break
		}
	}
	for _, host := range hosts {
		results[host] = shared
	}
}

// joinPredictions combines the plans of a task's items on one host into the two predictions for that host.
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
	// The whole result is a failure if one item keeps its failure from before a resume, or is sure to fail in the run.
	if i := slices.IndexFunc(plans, func(h HostPlan) bool { return h.replaysFailure || h.failsForCertain() }); i >= 0 {
		return withFailure(known, knownByItem[i]), withFailure(likely, knownByItem[i])
	}
	return known, likely
}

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
	case len(withoutQuestions(h.Changes)) > 0: // A question is a change that only checks something.
		return HostResult{Status: event.Changed, Changed: true, Outputs: known.Outputs}
	case h.isSkipped():
		return HostResult{Status: event.Skipped}
	case h.resultInCurrentState != nil && !h.resultInCurrentState.Forecast: // A conditional task probably finds what it finds now.
		return *h.resultInCurrentState
	}
	return HostResult{Status: event.OK, Outputs: known.Outputs}
}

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
