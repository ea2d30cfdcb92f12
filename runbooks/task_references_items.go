package runbooks

import (
	"cmp"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// A task that reads only one for_each item of an earlier task depends only on that item. This file finds the item's key.
// HCL parses a reference into a traversal, which is a list of constant steps. A computed key is not part of that list:
//
//	reference                    traversal                computed key
//	task.disks.items["a"]        task, disks, items, "a"  none
//	task.disks.items[0]          task, disks, items, 0    none
//	task.disks.items[each.key]   task, disks, items       each.key

// The positions of `items` and of a constant key in the traversal.
const (
	itemsAttributeStep = 2
	itemKeyStep        = 3
)

// anyItemKey stands for the key in a reference that may read any item of a task.
const anyItemKey = ""

// itemKey returns the key of the item that a reference reads, or anyItemKey if that cannot be determined. computedKey may
// be nil, and is evaluated with the given value of `each`. readsItem is false only for a null key, which selects nothing.
func (e *environment) itemKey(t hcl.Traversal, computedKey hcl.Expression, each *engine.Item) (key string, readsItem bool) {
	if attribute, _ := step(t, itemsAttributeStep); attribute != "items" {
		return anyItemKey, true
	}
	if literal, isString := step(t, itemKeyStep); isString {
		return literal, true
	}
	if len(t) > itemKeyStep {
		if number, ok := t[itemKeyStep].(hcl.TraverseIndex); ok {
			return itemKeyOfValue(number.Key)
		}
		return anyItemKey, true
	}
	if computedKey == nil {
		return anyItemKey, true
	}
	ctx := e.context(engine.Scope{Item: each}, e.usesOf(computedKey.Variables()))
	value, diags := computedKey.Value(ctx)
	if diags.HasErrors() {
		return anyItemKey, true
	}
	return itemKeyOfValue(value)
}

// itemKeyOfValue converts the value of a key to the results of itemKey.
func itemKeyOfValue(value cty.Value) (key string, readsItem bool) {
	text, err := convert.Convert(value, cty.String)
	switch {
	case err != nil || text.IsMarked() || !text.IsKnown(): // Secrets are marked.
		return anyItemKey, true
	case text.IsNull():
		return "", false
	}
	return text.AsString(), true
}

// itemsSource handles a reference without a key: with for_each = task.disks.items, each item depends on the item of "disks"
// that has the same key. It returns the path of that task, or "" for any other expression.
func (bu *builder) itemsSource(forEach hcl.Expression) string {
	source := bu.env.taskOfItemsReference(forEach)
	if source == nil || source.usesRunbook {
		return ""
	}
	first := source.engineTasks()[0]
	if !first.items { // the task has no for_each
		return ""
	}
	return cmp.Or(source.path, first.task.Path) // source.path is set if there is one engine task per item
}
