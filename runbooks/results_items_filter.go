package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// A for_each item that was skipped or has failed may lack outputs, which would break `[for i in task.a.items : i.stdout]`.
// So task.NAME.items includes such an item only if the reading expression can handle it. Any one of these suffices:
//
//  1. The expression looks items up by key, and never uses the whole collection.
//  2. It reads the items' outcome, but none of their outputs.
//  3. The item has failed, and the expression checks for failures.
//  4. The item has failed but has all outputs, and the expression is not another task's for_each. That task would act
//     on the item as if it had succeeded.
//
// usage.names has the attributes that the expression reads, and outputs names the outputs of the task's module.

// seesAllItems applies rules 1 and 2: it reports whether the expression gets all skipped and failed items.
func (usage resultUsage) seesAllItems(outputs []string) bool {
	readsOutcome := usage.names["changed"] || usage.names["failed"] || usage.names["status"]
	takesOutputs := slices.ContainsFunc(outputs, func(name string) bool { return usage.names[name] })
	onlyByKey := !usage.usesWholeCollection
	return onlyByKey || (readsOutcome && !takesOutputs)
}

// seesFailedItem applies rules 3 and 4 to a failed item with these attributes.
func (usage resultUsage) seesFailedItem(attrs map[string]cty.Value, outputs []string) bool {
	readsItemStatus := usage.names["status"] && !slices.Contains(outputs, "status") // a module's own "status" reveals no failure
	if readsItemStatus || usage.names["failed"] || usage.names["exit"] {
		return true
	}
	isMissing := func(name string) bool {
		_, has := attrs[name]
		return !has
	}
	hasOutputs := len(outputs) > 0 && !slices.ContainsFunc(outputs, isMissing)
	return hasOutputs && !usage.isForEach
}

// forItemsOf marks usage as that of a task's for_each. If the task's body reads each.value.ATTR, the rules above treat ATTR
// as read by the for_each itself.
func (usage resultUsage) forItemsOf(task hcl.Body) resultUsage {
	usage.isForEach = true
	body, isSyntax := task.(*hclsyntax.Body)
	if !isSyntax || usage.names == nil {
		return usage
	}
	for _, t := range bodyVariables(body) {
		if !isEach(t) || len(t) < 3 {
			continue
		}
		// A body that tests only each.value.changed cannot tell a failed item from an unchanged one, so it must not get it by rule 2.
		if name, _ := step(t, 2); name != "changed" { // the ATTR of each.value.ATTR
			usage.names[name] = true
		}
	}
	return usage
}
