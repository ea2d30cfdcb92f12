package runbooks

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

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
func (s *taskShape) runbookCallValue(m moment, how resultUsage, byHost bool) cty.Value {
	summed := m
	summed.Results = nil
	if result, ran := s.combinedResult(m); ran {
		summed.Results = map[string]engine.TaskResult{"": result}
	}
	attrs := (&taskShape{}).value(summed, how, byHost).AsValueMap()
	s.addItemsOrOutputs(attrs, m, how)
	if byHost && attrs["results"].IsKnown() {
		results := valueMap(attrs["results"])
		for host, result := range results {
			own := result.AsValueMap()
			s.addItemsOrOutputs(own, s.env.onHost(m, host), how)
			results[host] = cty.ObjectVal(own)
		}
		attrs["results"] = cty.ObjectVal(results)
	}
	return cty.ObjectVal(attrs)
}

// addItemsOrOutputs completes the attributes of a call's result. As with a module, a loop that reads outputs does not get skipped items.
func (s *taskShape) addItemsOrOutputs(attrs map[string]cty.Value, m moment, how resultUsage) {
	if s.byItem == nil {
		s.addRunbookOutputs(attrs, m, how)
		return
	}
	attrs["items"] = cty.DynamicVal
	calls := s.callsByKey(m)
	if calls == nil {
		return
	}
	all := itemsByKey{}
	for key, call := range calls {
		if outputs := call.returns.names(); len(outputs) > 0 && !how.seesAllItems(outputs) {
			skipped, known := call.isSkipped(m)
			if !known {
				return
			}
			if skipped {
				continue
			}
		}
		all[key] = call.runbookCallValue(m, how, false).AsValueMap()
	}
	attrs["items"] = how.itemsValue(all)
}

// combinedResult merges the results of the called runbook's tasks. It returns false while any task has no result.
func (s *taskShape) combinedResult(m moment) (engine.TaskResult, bool) {
	hosts := map[string]engine.HostResult{}
	all := engine.HostResult{Status: event.Skipped}
	for _, part := range s.parts {
		result, ran := m.Results[part.name]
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
