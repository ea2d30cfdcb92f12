package runbooks

import (
	"cmp"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// A task that reads only one for_each item of an earlier task depends only on that item. This file finds the item:
//
//	task.disks.items["a"]         the item "a"; HCL parses a literal key as a step of the reference
//	task.disks.items[each.key]    a computed key, which HCL parses as a separate expression
//	for_each = task.disks.items   for each item, the item with the same key (itemsSource)

// anyItemKey stands for the key in a reference that may read any item of a task.
const anyItemKey = ""

// The positions of `items` and KEY in the traversal task.NAME.items[KEY].
const (
	itemsAttributeStep = 2
	itemKeyStep        = 3
)

// itemKey returns the key in task.NAME.items[KEY], or anyItemKey. index is the expression of a computed KEY, or nil, and
// item is the value of `each` in it. used is false for a null key, which can occur only in a branch that is not taken.
func (e *environment) itemKey(t hcl.Traversal, index hcl.Expression, item *engine.Item) (key string, used bool) {
	if attribute, _ := step(t, itemsAttributeStep); attribute != "items" {
		return anyItemKey, true
	}
	if literal, isString := step(t, itemKeyStep); isString {
		return literal, true
	}
	text, err := convert.Convert(e.evaluateItemKey(t, index, item), cty.String)
	switch {
	case err != nil || text.IsMarked() || !text.IsKnown(): // secrets are marked
		return anyItemKey, true
	case text.IsNull():
		return "", false
	}
	return text.AsString(), true
}

// evaluateItemKey returns a numeric or computed key. The value is unknown if there is no key, or it cannot be evaluated yet.
func (e *environment) evaluateItemKey(t hcl.Traversal, index hcl.Expression, item *engine.Item) cty.Value {
	if len(t) > itemKeyStep {
		if literal, ok := t[itemKeyStep].(hcl.TraverseIndex); ok {
			return literal.Key
		}
	} else if index != nil {
		ctx := e.context(engine.Scope{Item: item}, e.usesOf(index.Variables()))
		if computed, diags := index.Value(ctx); !diags.HasErrors() {
			return computed
		}
	}
	return cty.DynamicVal
}

// itemsSource is the path of NAME in for_each = task.NAME.items; "" for any other expression.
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
