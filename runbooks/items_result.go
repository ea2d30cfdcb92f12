package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// A task block with for_each becomes one engine task for each item if its settings differ by item (see items.go):
//
//	for_each = { a = "pve1", b = "pve2" }
//	hosts    = each.value
//
// Later expressions still expect a single result, task.NAME, so this file merges the results of those tasks in two steps:
//
//  1. resultsOfParts collects the result of each engine task, as the current host sees it.
//  2. joinResults merges them attribute by attribute. For example, `changed` is true if any item has changed.
//
// A taskShape describes a result. The example has three: one for the whole block, and one for each of its parts, the engine
// tasks NAME[a] and NAME[b].

// engineTasks returns the shapes of the engine tasks that were built from one task block.
func (s *taskShape) engineTasks() []*taskShape {
	if s.parts != nil {
		return s.parts
	}
	return []*taskShape{s}
}

// joinedValue returns the value of task.NAME on the current host. usage says how the expression reads that value, and
// withHostResults adds task.NAME.results, the results by host.
func (s *taskShape) joinedValue(current engine.Scope, usage resultUsage, withHostResults bool) cty.Value {
	joined := joinResults(s.resultsOfParts(current, usage, withHostResults)).AsValueMap()
	// A module may have its own output named "items". Only the items of a for_each are sorted, so that "2" precedes "10".
	itemsAreOfForEach := s.parts[0].items
	if items, has := joined["items"]; has && itemsAreOfForEach {
		joined["items"] = usage.inOrder(items)
	}
	return cty.ObjectVal(joined)
}

// resultsOfParts returns the result of each engine task as the current host sees it. In the example, pve1 sees item b as
// skipped, so that task.NAME.changed is only about pve1. A host without an item, such as pve3, sees both results as they are.
func (s *taskShape) resultsOfParts(current engine.Scope, usage resultUsage, withHostResults bool) (results []cty.Value) {
	usage.onlyLoopsOverItems = false // Otherwise part.value may return the items as a list, but they are merged by key.
	hostHasItem := slices.ContainsFunc(s.parts, func(part *taskShape) bool { return part.hasOwnResult(current) })
	for _, part := range s.parts {
		result := part.value(current, usage, withHostResults)
		_, ran := current.Results[part.name]
		if ranElsewhere := ran && !part.hasOwnResult(current); ranElsewhere && hostHasItem {
			result = partAsSkipped(part, result, current, usage)
		}
		results = append(results, result)
	}
	return results
}

// partAsSkipped takes the result of a part that ran on other hosts, gives it the status "skipped", and removes its outputs.
func partAsSkipped(part *taskShape, result cty.Value, current engine.Scope, usage resultUsage) cty.Value {
	attrs := result.AsValueMap()
	addStatus(attrs, engine.HostResult{Status: event.Skipped})
	for _, name := range part.outputs {
		delete(attrs, name)
	}
	// pve1 can still ask for task.NAME.items["b"], unless that has no definite value. Within the task's own rolling block, pve2
	// may run before or after pve1. And an item that ran on several hosts has several values.
	usedInOwnRollingBlock := part.block != nil && part.block == usage.block
	ranOnSeveralHosts := len(current.Results[part.name].Hosts) > 1
	if part.items && (usedInOwnRollingBlock || ranOnSeveralHosts) {
		attrs["items"] = cty.EmptyObjectVal
	}
	return cty.ObjectVal(attrs)
}

// joinResults makes one result of several, as the engine does for the items of one task.
func joinResults(results []cty.Value) cty.Value { return mergeObjects(results, joinAttribute) }

// joinAttribute merges the values that one attribute has in several results.
func joinAttribute(name string, values []cty.Value) cty.Value {
	last := values[len(values)-1]
	switch {
	case slices.ContainsFunc(values, func(v cty.Value) bool { return !v.IsKnown() }):
		return cty.DynamicVal
	case slices.Contains([]string{"changed", "failed", "any_changed", "any_failed"}, name):
		return cty.BoolVal(slices.ContainsFunc(values, cty.True.RawEquals))
	case name == "status":
		return slices.MinFunc(values, func(a, b cty.Value) int { return statusRank(a) - statusRank(b) })
	case name == "results": // a whole result for each host
		return mergeObjects(values, func(_ string, ofHost []cty.Value) cty.Value { return joinResults(ofHost) })
	case name == "items" && last.Type().IsObjectType() && !last.IsMarked(): // by for_each key; a secret is marked
		return mergeObjects(values, func(_ string, ofKey []cty.Value) cty.Value { return ofKey[0] })
	}
	for _, output := range slices.Backward(values) { // Anything else is an output of the module. The last one that is set wins.
		if !output.IsNull() {
			return output
		}
	}
	return last
}

// statusRank orders statuses for merging: failures, which are not listed, get -1, followed by changed, ok and skipped.
func statusRank(status cty.Value) int {
	return slices.Index([]event.Status{event.Changed, event.OK, event.Skipped}, event.Status(status.AsString()))
}

// mergeObjects returns an object with the attributes of all objects. merge combines the values of each attribute.
func mergeObjects(objects []cty.Value, merge func(name string, values []cty.Value) cty.Value) cty.Value {
	byName := map[string][]cty.Value{}
	for _, object := range objects {
		for name, v := range object.AsValueMap() {
			byName[name] = append(byName[name], v)
		}
	}
	merged := make(map[string]cty.Value, len(byName))
	for name, values := range byName {
		merged[name] = merge(name, values)
	}
	return cty.ObjectVal(merged)
}
