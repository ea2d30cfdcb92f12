package runbooks

import (
	"maps"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
)

// If a task calls a runbook with a for_each over earlier results, one call, a slot, must be reserved for each possible
// item before the run (see call_loops.go). This file derives the slots from the form of the for_each expression:
//
//	a for expression    as many slots as its collection needs, since it can only drop items
//	task.NAME.items     one slot for each item of that task
//	a known value       one slot for each of its keys
//	anything else       defaultMaxItems slots
//
// A slot is named after its item's key if that is predictable. Otherwise the slots are numbered "0", "1" and so on.

// possibleSlots returns the slots for a for_each expression. numbered means that they are positions, and not keys.
func (e *environment) possibleSlots(expr hcl.Expression) (slots []string, numbered bool) {
	if loop, ok := hcl.UnwrapExpression(expr).(*hclsyntax.ForExpr); ok {
		slots, numbered = e.possibleSlots(loop.CollExpr)
		keepsKeys := loop.KeyExpr != nil && loop.KeyVar != "" && hcl.ExprAsKeyword(loop.KeyExpr) == loop.KeyVar
		if keepsKeys { // { for k, v in … : k => … }
			return slots, numbered
		}
		return numberedSlots(len(slots)), true
	}
	if source := e.taskOfItemsReference(expr); source != nil {
		return source.slotsForItems()
	}
	if v, diags := e.eval(expr); !diags.HasErrors() && v.IsWhollyKnown() && !v.IsMarked() {
		if items, wrong := itemsOf(v, nil, expr.Range()); !wrong.HasErrors() {
			return itemKeys(items), false
		}
	}
	return numberedSlots(defaultMaxItems), true
}

// taskOfItemsReference returns the task NAME if expr is exactly task.NAME.items, or else nil.
func (e *environment) taskOfItemsReference(expr hcl.Expression) *taskShape {
	t, diags := hcl.AbsTraversalForExpr(expr)
	if diags.HasErrors() || len(t) != 3 || t.RootName() != "task" {
		return nil
	}
	if attribute, _ := step(t, 2); attribute != "items" {
		return nil
	}
	name, _ := step(t, 1)
	return e.tasks[name]
}

// slotsForItems returns the slots for a loop over the items of the task that s describes.
func (s *taskShape) slotsForItems() (slots []string, numbered bool) {
	if s.usesRunbook { // that task calls a runbook too, and byItem has its calls by key or slot
		slots, _ = inNumericOrder(slices.Sorted(maps.Keys(s.byItem)))
		return slots, s.loop != nil && s.loop.numbered
	}
	for _, part := range s.engineTasks() {
		if hasForEach := part.items; !hasForEach {
			return numberedSlots(defaultMaxItems), true
		}
		items, unknown, _ := part.task.Items(engine.Scope{})
		if unknown != nil {
			return numberedSlots(defaultMaxItems), true
		}
		slots = append(slots, itemKeys(items)...)
	}
	return slots, false
}

func itemKeys(items []engine.Item) []string {
	return valuesOf(items, func(item engine.Item) string { return item.Key })
}

func numberedSlots(count int) (all []string) {
	for i := range count {
		all = append(all, strconv.Itoa(i))
	}
	return all
}
