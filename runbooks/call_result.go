package runbooks

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that the task "web" calls a runbook, and a later task reads task.web.changed. The call is replaced by the
// runbook's tasks, so the engine has no result for "web" itself. This file builds the value of task.web from:
//
//  1. the standard attributes, such as changed and failed, which combine the results of the runbook's tasks;
//  2. the runbook's outputs or, if "web" has for_each, the attribute `items` with one such value for each item.
//
// A taskShape is what the builder knows about a task before it runs. For a call, its parts are the runbook's tasks.
// A resultUsage says which attributes the reading expression uses.

// runbookCallShape describes the result of a task that calls a runbook. inner describes the called runbook's tasks or,
// with for_each, the call for each item.
func runbookCallShape(inner map[string]*taskShape) *taskShape {
	s := &taskShape{usesRunbook: true, parts: []*taskShape{}}
	for _, name := range slices.Sorted(maps.Keys(inner)) {
		s.parts = append(s.parts, inner[name].engineTasks()...)
	}
	return s
}

// runbookCallValue returns task.NAME for a task that calls a runbook. withHostResults adds task.NAME.results["HOST"].
func (s *taskShape) runbookCallValue(current engine.Scope, usage resultUsage, withHostResults bool) cty.Value {
	attrs := s.standardCallAttributes(current, usage, withHostResults)
	s.addItemsOrOutputs(attrs, current, usage)
	if withHostResults && attrs["results"].IsKnown() {
		attrs["results"] = s.withOutputsOfEachHost(attrs["results"], current, usage)
	}
	return cty.ObjectVal(attrs)
}

// standardCallAttributes returns the attributes that an ordinary task would have with the call's combined result.
func (s *taskShape) standardCallAttributes(current engine.Scope, usage resultUsage, withHostResults bool) map[string]cty.Value {
	// Make up an ordinary task with an empty name, and a scope in which that task has the combined result.
	ordinary := &taskShape{}
	ordinaryScope := current
	ordinaryScope.Results = nil
	if result, ran := s.combinedResult(current); ran {
		ordinaryScope.Results = map[string]engine.TaskResult{ordinary.name: result}
	}
	return ordinary.value(ordinaryScope, usage, withHostResults).AsValueMap()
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
		// The loop below is not enough for these flags, because in a rolling block result.Hosts has only the current host.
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

// withOutputsOfEachHost completes task.NAME.results: each host gets the items or outputs as evaluated for that host.
func (s *taskShape) withOutputsOfEachHost(results cty.Value, current engine.Scope, usage resultUsage) cty.Value {
	byHost := valueMap(results)
	for host, result := range byHost {
		attrs := result.AsValueMap()
		s.addItemsOrOutputs(attrs, s.env.onHost(current, host), usage)
		byHost[host] = cty.ObjectVal(attrs)
	}
	return cty.ObjectVal(byHost)
}

func (s *taskShape) addItemsOrOutputs(attrs map[string]cty.Value, current engine.Scope, usage resultUsage) {
	if hasForEach := s.byItem != nil; hasForEach {
		attrs["items"] = s.valueOfCallItems(current, usage)
	} else {
		s.addRunbookOutputs(attrs, current, usage)
	}
}

// valueOfCallItems returns task.NAME.items, which is unknown (cty.DynamicVal) until it is certain which items it has.
// Skipped items have no outputs, so they are omitted if the expression loops over the items and reads outputs.
func (s *taskShape) valueOfCallItems(current engine.Scope, usage resultUsage) cty.Value {
	calls := s.callsByKey(current)
	if calls == nil {
		return cty.DynamicVal
	}
	items := itemsByKey{}
	for key, call := range calls {
		outputs := call.returns.names()
		if omitIfSkipped := len(outputs) > 0 && !usage.seesAllItems(outputs); omitIfSkipped {
			skipped, known := call.isSkipped(current)
			if !known {
				return cty.DynamicVal
			}
			if skipped {
				continue
			}
		}
		const withHostResults = false
		items[key] = call.runbookCallValue(current, usage, withHostResults).AsValueMap()
	}
	return usage.itemsValue(items)
}
