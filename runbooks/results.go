package runbooks

import (
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
)

// This file converts the engine's results to the HCL value task.NAME. A taskShape describes the task, a moment has the
// current host and the results so far, and a reading says how the expression uses the value. A missing output is
// omitted from the object, so that using it is an error: see explainMissingOutputs.

// hasOwnResult reports whether changed, failed and status are those of the current host. Otherwise they mean "on any host".
func (s *taskShape) hasOwnResult(m moment) bool {
	if m.Host == nil || m.AllHosts || s.once {
		return false
	}
	_, runsHere := m.Results[s.name].Hosts[m.Host.Name]
	return runsHere
}

// visibleResult is the result whose outputs the current host sees; nil if the task has run on several other hosts, or on none.
func (s *taskShape) visibleResult(m moment) *engine.HostResult {
	hosts := m.Results[s.name].Hosts
	if s.once {
		for _, name := range slices.Sorted(maps.Keys(hosts)) {
			if r := hosts[name]; r.Outputs != cty.NilVal {
				return &r
			}
		}
	}
	if m.Host != nil {
		if r, ok := hosts[m.Host.Name]; ok {
			return &r
		}
	}
	for _, r := range hosts {
		if len(hosts) == 1 || s.once {
			return &r
		}
	}
	return nil
}

// value returns task.NAME. It includes the attribute `results` only if byHost is set.
func (s *taskShape) value(m moment, how resultUsage, byHost bool) cty.Value {
	if s.usesRunbook {
		return s.runbookCallValue(m, how, byHost)
	}
	if s.parts != nil {
		return s.joinedValue(m, how, byHost)
	}
	result, ran := m.Results[s.name]
	if !ran {
		return s.unknownValue()
	}
	parts := make(map[string]cty.Value, 7+len(s.outputs))
	here := s.visibleResult(m)
	s.addOutputs(parts, here, how)
	sum := engine.HostResult{Changed: result.Changed, Failed: result.Failed, Status: result.Status, Forecast: result.Forecast}
	parts["any_changed"] = knownUnless(sum.Forecast, cty.BoolVal(sum.Changed))
	parts["any_failed"] = knownUnless(sum.Forecast, cty.BoolVal(sum.Failed))
	own := s.hasOwnResult(m)
	if own {
		sum = *here
	}
	addStatus(parts, sum)
	switch {
	case s.items && (own || s.once):
		parts["items"] = how.itemsValue(itemResults(here, s.outputs, how))
	case s.items:
		parts["items"] = how.itemsValue(s.itemsOfAll(result, here, how))
	}
	if byHost {
		all := make(map[string]cty.Value, len(result.Hosts))
		for host, r := range result.Hosts {
			all[host] = s.hostResult(&r, how)
		}
		parts["results"] = cty.ObjectVal(all)
	}
	return cty.ObjectVal(parts)
}

// unknownValue is the result of a task that has not run yet.
func (s *taskShape) unknownValue() cty.Value {
	parts := map[string]cty.Value{
		"results": cty.DynamicVal, "any_changed": cty.UnknownVal(cty.Bool), "any_failed": cty.UnknownVal(cty.Bool),
	}
	for _, name := range s.outputs {
		parts[name] = cty.DynamicVal
		if s.task.Sensitive { // so that an argument which takes no secret is reported before the run
			parts[name] = cty.DynamicVal.Mark(secret.Mark)
		}
	}
	if s.items {
		parts["items"] = cty.DynamicVal
	}
	addStatus(parts, engine.HostResult{Forecast: true})
	return cty.ObjectVal(parts)
}

// hostResult is task.NAME.results[HOST].
func (s *taskShape) hostResult(r *engine.HostResult, how resultUsage) cty.Value {
	parts := make(map[string]cty.Value, 5+len(s.outputs))
	s.addOutputs(parts, r, how)
	addStatus(parts, *r)
	parts["error"] = knownUnless(r.Forecast, textOrNull(r.Error))
	if s.items {
		parts["items"] = how.itemsValue(itemResults(r, s.outputs, how))
	}
	return cty.ObjectVal(parts)
}

func knownUnless(forecast bool, v cty.Value) cty.Value {
	if forecast {
		return cty.UnknownVal(v.Type())
	}
	return v
}

func addStatus(parts map[string]cty.Value, r engine.HostResult) {
	parts["changed"] = knownUnless(r.Forecast, cty.BoolVal(r.Changed))
	parts["failed"] = knownUnless(r.Forecast, cty.BoolVal(r.Failed))
	parts["status"] = knownUnless(r.Forecast, cty.StringVal(string(r.Status)))
}

// addOutputs adds the outputs of a module on a host. r may be nil.
func (s *taskShape) addOutputs(parts map[string]cty.Value, r *engine.HostResult, how resultUsage) {
	how.addNulls(parts, s.outputs)
	if r == nil || r.Outputs == cty.NilVal {
		return
	}
	plain, marks := r.Outputs.Unmark()
	if plain.IsNull() || !plain.IsKnown() || !plain.CanIterateElements() {
		return
	}
	for name, v := range plain.AsValueMap() {
		parts[name] = v.WithMarks(marks)
	}
}

// itemsByKey are the attributes of each item of a task, by its key. They are nil while the keys are not known.
type itemsByKey map[string]map[string]cty.Value

// itemResults gives the items of a task on one host. r may be nil.
func itemResults(r *engine.HostResult, outputs []string, how resultUsage) itemsByKey {
	all := itemsByKey{}
	if r == nil {
		return all
	}
	if r.Items != cty.NilVal && !r.Items.IsKnown() {
		return nil
	}
	for key, item := range valueMap(r.Items) {
		parts := valueMap(item)
		status := cty.UnknownVal(cty.String)
		switch changed := parts["changed"]; {
		case changed.RawEquals(cty.True):
			status = cty.StringVal(string(event.Changed))
		case changed.RawEquals(cty.False):
			status = cty.StringVal(string(event.OK))
		}
		all[key] = how.withItemStatus(parts, status, outputs)
	}
	for key, item := range valueMap(r.OtherItems) {
		parts := valueMap(item)
		status := parts["status"]
		delete(parts, "status")
		if how.seesAllItems(outputs) || (isFailedStatus(status) && how.seesFailedItem(parts, outputs)) {
			all[key] = how.withItemStatus(parts, status, outputs)
		}
	}
	return all
}

func isFailedStatus(status cty.Value) bool {
	return slices.Contains([]event.Status{event.Failed, event.Refused, event.Unreachable}, event.Status(status.AsString()))
}

// withItemStatus adds `failed` and `status` to an item's attributes if the expression reads them. A module's own
// outputs with these names take precedence.
func (how resultUsage) withItemStatus(parts map[string]cty.Value, status cty.Value, outputs []string) map[string]cty.Value {
	how.addNulls(parts, outputs)
	failed := cty.UnknownVal(cty.Bool)
	if status.IsKnown() {
		failed = cty.BoolVal(isFailedStatus(status))
	}
	for name, v := range map[string]cty.Value{"failed": failed, "status": status} {
		if how.names[name] && !slices.Contains(outputs, name) {
			parts[name] = v
		}
	}
	return parts
}

// itemsOfAll merges a task's items across all hosts. An item has changed or failed if it has on any host. The outputs
// come from here, which may be nil.
func (s *taskShape) itemsOfAll(result engine.TaskResult, here *engine.HostResult, how resultUsage) itemsByKey {
	all := itemResults(here, s.outputs, how)
	for _, r := range result.Hosts {
		theirs := itemResults(&r, s.outputs, how)
		if theirs == nil || all == nil {
			return nil
		}
		for key, parts := range theirs {
			if all[key] == nil {
				all[key] = map[string]cty.Value{}
				how.addNulls(all[key], s.outputs)
			}
			for _, name := range []string{"changed", "failed", "status"} {
				if v, has := parts[name]; has && !slices.Contains(s.outputs, name) {
					all[key][name] = joinStatus(name, all[key][name], v)
				}
			}
		}
	}
	return all
}

func joinStatus(name string, sum, v cty.Value) cty.Value {
	if sum == cty.NilVal {
		return v
	}
	return joinAttribute(name, []cty.Value{sum, v})
}

func valueMap(object cty.Value) map[string]cty.Value {
	if object == cty.NilVal || object.IsNull() || object.LengthInt() == 0 {
		return map[string]cty.Value{}
	}
	return object.AsValueMap()
}

// itemsValue makes task.NAME.items.
func (how resultUsage) itemsValue(all itemsByKey) cty.Value {
	if all == nil {
		return cty.DynamicVal
	}
	objects := make(map[string]cty.Value, len(all))
	for key, parts := range all {
		objects[key] = cty.ObjectVal(parts)
	}
	return how.inOrder(cty.ObjectVal(objects))
}

// inOrder lets a for expression visit the items of a list in the order of that list. HCL visits the keys of an object in
// the order of texts, where 10 comes before 2.
func (how resultUsage) inOrder(object cty.Value) cty.Value {
	const firstMisplaced = 10
	if !how.onlyLoopsOverItems || !object.IsKnown() || !object.Type().IsObjectType() {
		return object
	}
	byKey := valueMap(object)
	keys, numeric := inNumericOrder(slices.Collect(maps.Keys(byKey)))
	if !numeric || len(keys) == 0 {
		return object
	}
	last, _ := strconv.Atoi(keys[len(keys)-1]) // it is numeric
	if gaps := last != len(keys)-1; last < firstMisplaced || (gaps && how.usesItemKeys) {
		return object
	}
	return cty.TupleVal(valuesOf(keys, func(key string) cty.Value { return byKey[key] }))
}

// inNumericOrder sorts keys by their values, if all are indexes of a list.
func inNumericOrder(keys []string) (sorted []string, numeric bool) {
	values := make(map[string]int, len(keys))
	for _, key := range keys {
		n, err := strconv.Atoi(key)
		if err != nil || n < 0 || strconv.Itoa(n) != key {
			return keys, false
		}
		values[key] = n
	}
	return slices.SortedFunc(slices.Values(keys), func(a, b string) int { return values[a] - values[b] }), true
}
