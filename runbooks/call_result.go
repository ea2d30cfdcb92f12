package runbooks

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// A task that calls a runbook is replaced by that runbook's tasks, so the engine has no result for the call itself.
// This file derives one, so that later tasks can read task.NAME.changed and the like.
//
// A taskShape is what the builder knows about a task before it runs. For a call, s.parts are the called runbook's
// tasks, and s.byItem has one call for each item of for_each. usage says which attributes the reading expression uses.

// runbookCallShape describes the result of a task that calls a runbook. inner describes the called runbook's tasks or,
// with for_each, the call for each item.
func runbookCallShape(inner map[string]*taskShape) *taskShape {
	s := &taskShape{usesRunbook: true, parts: []*taskShape{}}
	for _, name := range slices.Sorted(maps.Keys(inner)) {
		s.parts = append(s.parts, inner[name].engineTasks()...)
	}
	return s
}

// runbookCallValue returns task.NAME for a task that calls a runbook. The call has changed or failed on a host if any
// of the runbook's tasks has.
func (s *taskShape) runbookCallValue(current engine.Scope, usage resultUsage, withHostResults bool) cty.Value {
	// Present the combined result as that of an ordinary task without a name, to get the standard attributes.
	summed := current
	summed.Results = nil
	if result, ran := s.combinedResult(current); ran {
		summed.Results = map[string]engine.TaskResult{"": result}
	}
	attrs := (&taskShape{}).value(summed, usage, withHostResults).AsValueMap()
	s.addItemsOrOutputs(attrs, current, usage)
	// task.NAME.results["HOST"] gets the outputs as evaluated for that host.
	if withHostResults && attrs["results"].IsKnown() {
		results := valueMap(attrs["results"])
		for host, result := range results {
			own := result.AsValueMap()
			s.addItemsOrOutputs(own, s.env.onHost(current, host), usage)
			results[host] = cty.ObjectVal(own)
		}
		attrs["results"] = cty.ObjectVal(results)
	}
	return cty.ObjectVal(attrs)
}

// addItemsOrOutputs adds the runbook's outputs to attrs or, if the call has for_each, the attribute `items`. Skipped
// items have no outputs, so they are omitted if the expression loops over the items and reads outputs.
func (s *taskShape) addItemsOrOutputs(attrs map[string]cty.Value, current engine.Scope, usage resultUsage) {
	if s.byItem == nil {
		s.addRunbookOutputs(attrs, current, usage)
		return
	}
	attrs["items"] = cty.DynamicVal // stays unknown until it is certain which items run
	calls := s.callsByKey(current)
	if calls == nil {
		return
	}
	all := itemsByKey{}
	for key, call := range calls {
		if outputs := call.returns.names(); len(outputs) > 0 && !usage.seesAllItems(outputs) {
			skipped, known := call.isSkipped(current)
			if !known {
				return
			}
			if skipped {
				continue
			}
		}
		all[key] = call.runbookCallValue(current, usage, false).AsValueMap()
	}
	attrs["items"] = usage.itemsValue(all)
}

// combinedResult merges the results of the called runbook's tasks. It returns false while any task has no result.
func (s *taskShape) combinedResult(current engine.Scope) (engine.TaskResult, bool) {
	hosts := map[string]engine.HostResult{}
	all := engine.HostResult{Status: event.Skipped}
	for _, part := range s.parts {
		result, ran := current.Results[part.name]
		if !ran {
			return engine.TaskResult{}, false
		}
		// In a rolling block, Hosts has only the current host.
		all.Changed = all.Changed || result.Changed
		all.Failed = all.Failed || result.Failed
		all.Forecast = all.Forecast || result.Forecast
		for host, r := range result.Hosts {
			hosts[host] = addResult(hosts[host], r)
			all = addResult(all, r)
		}
	}
	return engine.TaskResult{Status: all.Status, Changed: all.Changed, Failed: all.Failed, Forecast: all.Forecast, Hosts: hosts}, true
}

// addResult merges r into sum. The status of a failure wins, and otherwise the status that is later in order.
func addResult(sum, r engine.HostResult) engine.HostResult {
	order := []event.Status{"", event.Skipped, event.NotRun, event.OK, event.Changed}
	if r.Failed || (!sum.Failed && slices.Index(order, r.Status) > slices.Index(order, sum.Status)) {
		sum.Status = r.Status
	}
	sum.Changed = sum.Changed || r.Changed
	sum.Failed = sum.Failed || r.Failed
	sum.Forecast = sum.Forecast || r.Forecast
	sum.Error = cmp.Or(sum.Error, r.Error)
	return sum
}
