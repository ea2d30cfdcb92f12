package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that the task "a" runs a command for three items, and one of them is skipped or fails. That item may have no stdout,
// which would break `[for i in task.a.items : i.stdout]`. So task.a.items leaves the item out, unless the expression that reads it
// can handle such an item. This file decides whether it can.
//
// The parameter outputs lists the outputs of the task's module, such as stdout.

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
