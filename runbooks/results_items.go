package runbooks

import (
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// This file builds the HCL value task.NAME.items, which has the result of each for_each item of a task. The value is
// adapted to the expression that reads it, which a resultUsage describes. For example, `[for i in task.a.items :
// i.stdout]` does not get skipped items, because they have no stdout. outputs names the outputs of the task's module.

// itemsByKey holds the attributes of each item of a task. It is nil while the keys are not known.
type itemsByKey map[string]map[string]cty.Value

// itemResults gives the items of a task on one host. r may be nil.
func itemResults(r *engine.HostResult, outputs []string, usage resultUsage) itemsByKey {
	all := itemsByKey{}
	if r == nil {
		return all
	}
	if r.Items != cty.NilVal && !r.Items.IsKnown() {
		return nil
	}
	for key, item := range valueMap(r.Items) {
		attrs := valueMap(item)
		status := cty.UnknownVal(cty.String)
		switch changed := attrs["changed"]; {
		case changed.RawEquals(cty.True):
			status = cty.StringVal(string(event.Changed))
		case changed.RawEquals(cty.False):
			status = cty.StringVal(string(event.OK))
		}
		all[key] = usage.withItemStatus(attrs, status, outputs)
	}
	for key, item := range valueMap(r.OtherItems) { // the items that were skipped or have failed
		attrs := valueMap(item)
		status := attrs["status"]
		delete(attrs, "status")
		if usage.seesAllItems(outputs) || (isFailedStatus(status) && usage.seesFailedItem(attrs, outputs)) {
			all[key] = usage.withItemStatus(attrs, status, outputs)
		}
	}
	return all
}

func isFailedStatus(status cty.Value) bool {
	return slices.Contains([]event.Status{event.Failed, event.Refused, event.Unreachable}, event.Status(status.AsString()))
}

// withItemStatus adds `failed` and `status` to an item's attributes if the expression reads them. A module's own
// outputs with these names take precedence.
func (usage resultUsage) withItemStatus(attrs map[string]cty.Value, status cty.Value, outputs []string) map[string]cty.Value {
	usage.addNulls(attrs, outputs)
	failed := cty.UnknownVal(cty.Bool)
	if status.IsKnown() {
		failed = cty.BoolVal(isFailedStatus(status))
	}
	for name, v := range map[string]cty.Value{"failed": failed, "status": status} {
		if usage.names[name] && !slices.Contains(outputs, name) {
			attrs[name] = v
		}
	}
	return attrs
}

// itemsOfAll merges a task's items across all hosts. An item has changed or failed if it has on any host. The outputs
// come from visible, the result that the current host sees, which may be nil.
func (s *taskShape) itemsOfAll(result engine.TaskResult, visible *engine.HostResult, usage resultUsage) itemsByKey {
	all := itemResults(visible, s.outputs, usage)
	for _, r := range result.Hosts {
		hostItems := itemResults(&r, s.outputs, usage)
		if hostItems == nil || all == nil {
			return nil
		}
		for key, attrs := range hostItems {
			if all[key] == nil {
				all[key] = map[string]cty.Value{}
				usage.addNulls(all[key], s.outputs)
			}
			for _, name := range []string{"changed", "failed", "status"} {
				if v, has := attrs[name]; has && !slices.Contains(s.outputs, name) {
					all[key][name] = joinStatus(name, all[key][name], v)
				}
			}
		}
	}
	return all
}

func joinStatus(name string, outcome, v cty.Value) cty.Value {
	if outcome == cty.NilVal {
		return v
	}
	return joinAttribute(name, []cty.Value{outcome, v})
}

// itemsValue makes task.NAME.items.
func (usage resultUsage) itemsValue(all itemsByKey) cty.Value {
	if all == nil {
		return cty.DynamicVal
	}
	objects := make(map[string]cty.Value, len(all))
	for key, attrs := range all {
		objects[key] = cty.ObjectVal(attrs)
	}
	return usage.inOrder(cty.ObjectVal(objects))
}

// inOrder converts the items of a list from an object to a tuple, so that a for expression visits them in the list's
// order. HCL visits an object's keys alphabetically, where 10 comes before 2. The object stays if its order is already
// right, or if a tuple would renumber keys that the expression uses.
func (usage resultUsage) inOrder(object cty.Value) cty.Value {
	const firstMisplaced = 10
	if !usage.onlyLoopsOverItems || !object.IsKnown() || !object.Type().IsObjectType() {
		return object
	}
	byKey := valueMap(object)
	keys, numeric := inNumericOrder(slices.Collect(maps.Keys(byKey)))
	if !numeric || len(keys) == 0 {
		return object
	}
	last, _ := strconv.Atoi(keys[len(keys)-1]) // it is numeric
	alreadyInOrder := last < firstMisplaced
	wouldRenumber := last != len(keys)-1
	if alreadyInOrder || (wouldRenumber && usage.usesItemKeys) {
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
