package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// A task may use the result of an earlier one, as in `when = task.conf.changed`. To plan it, the planner must predict that
// result. After planning a task, it therefore stores two predictions for each host:
//
//   - The known result, in planner.results, has only what is certain. If it has gaps, it is marked as a Forecast.
//   - The likely result, in planner.likely, assumes that every planned change is made.
//
// Both serve only to plan later tasks. The run uses the real results.
//
// A result is partial if it is known for only some hosts or items. Partial results are allowed if considersEarlierTasks is true,
// which is the normal case. It is false only in a check for drift.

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

// prediction is embedded in HostPlan, the plan of one task for one host and item. It records how reliable that plan is, and
// which result later tasks can expect. Only the planner and the approval use it.
type prediction struct {
	// footprint says what the task reads and writes. whatItReads is the reading part, in the form that package certainty compares.
	footprint   traits.Footprint
	whatItReads certainty.Reader
	// result holds the certain parts of the task's result, and is nil if there are none.
	result *HostResult
	// resultInCurrentState is the result that a conditional task would have if no earlier task changed the host.
	resultInCurrentState *HostResult
	// guessed says that the plan rests on an assumption about the task's "when", hosts, items or arguments. For example, "when"
	// uses the output of a command that has not run yet. Later tasks must not rely on the changes of such a plan.
	guessed bool
	// argumentsGuessed is set as well if the assumption is about the hosts, items or arguments, and not only about "when".
	// The approval then covers the task, whatever its changes are.
	argumentsGuessed bool
	// plannedArgs are the arguments of a task whose module is not specific to Proxmox. The run compares its own with them.
	plannedArgs any

	// Before a saved plan is applied, it is compared with a new plan, and is stale if they differ. The next three fields serve that
	// comparison if the task uses the output of a read, which is an earlier read-only task. The user declares a read volatile
	// if its output differs every time, as that of `date` does.

	// usesVolatileRead says that the task uses a volatile read, so the values of its changes are not compared.
	usesVolatileRead bool
	// deferredChanges are the changes that a deferred task would make with the current outputs. They are compared, but not shown.
	deferredChanges []module.Change
	// possiblyVolatileReads names the task's reads that are not declared volatile, for the advice after a stale plan.
	possiblyVolatileReads []string

	// itemsUnknown marks the plan that stands for all items of a host.
	itemsUnknown bool
	// coversNewItems marks a conditional plan whose for_each was evaluated from a result that later proved uncertain.
	coversNewItems bool
	// replaysFailure says that the error is that of an earlier process of the run.
	replaysFailure bool
	blockPrediction
}

// isDeferred reports whether the task can be planned only when the run reaches it.
func (h HostPlan) isDeferred() bool { return h.Deferred != "" }

// isConditional reports whether the run may find other changes than those listed, because of an earlier task.
func (h HostPlan) isConditional() bool { return h.Condition != "" }

func (h HostPlan) isSkipped() bool { return h.Skipped != "" }

func (h HostPlan) hasError() bool { return h.Error != "" }

// isUnpredictable reports whether the task's changes are unknown or only guessed, so that later tasks cannot rely on
// them.
func (h HostPlan) isUnpredictable() bool { return h.isDeferred() || h.guessed }

// mayChange reports whether the run may make a change for this host and item.
func (h HostPlan) mayChange() bool {
	checkedAgain := h.isConditional() && h.footprint.Writes != traits.Nothing
	return len(withoutQuestions(h.Changes)) > 0 || h.isDeferred() || checkedAgain
}
