package runbooks

import (
	"maps"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// This file builds the HCL value task.NAME.items, which has the result of each for_each item of a task. The value is
// adapted to the expression that reads it, which a resultUsage describes. For example, `[for i in task.a.items :
// i.stdout]` does not get skipped items, because they have no stdout. outputs names the outputs of the task's module.
//
// If for_each was a list, the keys are "0", "1" and so on. HCL visits keys alphabetically, which would put item 10 before item
// 2, so inOrder restores the order of the list.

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

// seesAllItems reports whether the expression gets all skipped and failed items. Two kinds of expression do:
//
//	task.a.items["x"].stdout              asks for an item by its key
//	[for i in task.a.items : i.changed]   reads only how the items have ended
func (usage resultUsage) seesAllItems(outputs []string) bool {
	onlyByKey := !usage.usesWholeCollection
	readsOutcome := usage.reads["changed"] || usage.reads["failed"] || usage.reads["status"]
	readsOutputs := slices.ContainsFunc(outputs, func(name string) bool { return usage.reads[name] })
	return onlyByKey || (readsOutcome && !readsOutputs)
}

// seesFailedItem reports whether any other expression gets a failed item. It does if it checks for failures, or if the item has
// all outputs anyway. The outputs are not enough for another task's for_each, which would act on the item as if it had succeeded.
func (usage resultUsage) seesFailedItem(item map[string]cty.Value, outputs []string) bool {
	hasAllOutputs := len(outputs) > 0
	for _, name := range outputs {
		_, has := item[name]
		hasAllOutputs = hasAllOutputs && has
	}
	return usage.checksForFailures(outputs) || (hasAllOutputs && !usage.isForEach)
}

// checksForFailures reports whether the expression has a test such as `if !i.failed` or `if i.exit == 0`.
func (usage resultUsage) checksForFailures(outputs []string) bool {
	moduleHasOwnStatus := slices.Contains(outputs, "status") // Then i.status is that output, and reveals no failure.
	return usage.reads["failed"] || usage.reads["exit"] || (usage.reads["status"] && !moduleHasOwnStatus)
}

// forItemsOf completes the usage of `for_each = task.a.items`. That expression reads no attributes itself, but the body of its
// task does, as in `when = each.value.failed`. So those attributes are added.
func (usage resultUsage) forItemsOf(task hcl.Body) resultUsage {
	usage.isForEach = true
	body, isSyntax := task.(*hclsyntax.Body)
	if !isSyntax || usage.reads == nil {
		return usage
	}
	const attributeIndex = 2 // of "failed" in each.value.failed
	for _, reference := range bodyVariables(body) {
		if isEach(reference) && len(reference) > attributeIndex {
			// "changed" would let the task see all items, although it cannot tell a failed item from an unchanged one.
			if attribute, _ := step(reference, attributeIndex); attribute != "changed" {
				usage.reads[attribute] = true
			}
		}
	}
	return usage
}

// inOrder returns the items as a tuple in numeric order. It leaves the object unchanged if the expression does more than
// loop over it, if the order is already right, or if a tuple would renumber keys that the expression uses.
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
	wouldRenumber := last != len(keys)-1 // the keys have gaps, for example from skipped items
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
