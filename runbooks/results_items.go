package runbooks

import (
	"slices"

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
	for key, item := range valueMap(r.Items) { // the items that have succeeded
		attrs := valueMap(item)
		all[key] = usage.withItemStatus(attrs, statusOfSuccessfulItem(attrs["changed"]), outputs)
	}
	for key, item := range valueMap(r.OtherItems) { // the items that were skipped or have failed
		attrs := valueMap(item)
		status := attrs["status"]
		delete(attrs, "status") // withItemStatus adds it again if the expression reads it
		if usage.seesAllItems(outputs) || (isFailedStatus(status) && usage.seesFailedItem(attrs, outputs)) {
			all[key] = usage.withItemStatus(attrs, status, outputs)
		}
	}
	return all
}

func statusOfSuccessfulItem(changed cty.Value) cty.Value {
	switch {
	case changed.RawEquals(cty.True):
		return cty.StringVal(string(event.Changed))
	case changed.RawEquals(cty.False):
		return cty.StringVal(string(event.OK))
	}
	return cty.UnknownVal(cty.String) // only a forecast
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
		if usage.reads[name] && !slices.Contains(outputs, name) {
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
			mergeItemOutcome(all[key], attrs, s.outputs)
		}
	}
	return all
}

// mergeItemOutcome adds an item's outcome on one host to merged, its outcome on the hosts so far.
func mergeItemOutcome(merged, onHost map[string]cty.Value, outputs []string) {
	for _, name := range []string{"changed", "failed", "status"} {
		v, has := onHost[name]
		if !has || slices.Contains(outputs, name) { // a module's output with such a name is not an outcome
			continue
		}
		if earlier := merged[name]; earlier != cty.NilVal {
			v = joinAttribute(name, []cty.Value{earlier, v})
		}
		merged[name] = v
	}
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
