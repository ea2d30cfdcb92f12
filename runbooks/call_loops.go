package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
)

// A task can call a runbook once for each item of an earlier task's result:
//
//	task "check_disk" "disks" { for_each = split("\n", task.list.stdout) }
//
// The tasks of a run are fixed before it starts, when these items are still unknown. So the builder reserves one call
// of the runbook, a slot, for each possible item (ADR 141). This file decides which slots there are, and assigns the
// items to them during the run. call_slots.go makes each call use its item, or skip an empty slot.

const (
	// itemKind is the kind of the bindings that hold the items of slots. No expression can write this name.
	itemKind = "#item"
	// defaultMaxItems is the number of slots if the files do not show how many items there can be.
	defaultMaxItems = 25
)

// resultLoop is the for_each of a task that calls a runbook, if it uses results.
type resultLoop struct {
	forEach  *hclsyntax.Attribute
	evaluate func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List)
	// slots has the possible keys of the items or, if numbered is set, the positions "0", "1" and so on.
	slots    []string
	numbered bool
}

// loopOverResults reads for_each and max_items from the body of the calling task, and chooses the slots.
func (bu *builder) loopOverResults(body *hclsyntax.Body, pos position) *resultLoop {
	attr := body.Attributes["for_each"]
	sc := bu.scope(pos, "")
	sc.self = true
	loop := &resultLoop{forEach: attr, evaluate: bu.itemsFunc(attr.AsHCLAttribute(), body, sc, pos)}
	// Try for_each without a host or results. If it already has a value, its keys are the slots.
	items, unknown, diags := emptyWhereSkipped(pos.inherited, loop.evaluate)(engine.Scope{})
	bu.l.report(diags)
	loop.slots = itemKeys(items)
	if unknown != nil {
		loop.slots, loop.numbered = bu.env.possibleSlots(attr.Expr)
	}
	if limit := body.Attributes["max_items"]; limit != nil {
		count := defaultMaxItems
		content := &hcl.BodyContent{Attributes: hcl.Attributes{limit.Name: limit.AsHCLAttribute()}}
		bu.attributes(content).whole(limit.Name, 1, 1000, &count)
		if loop.numbered {
			loop.slots = numberedSlots(count)
		}
	}
	return loop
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

// possibleSlots derives the slots from the syntax of for_each. A for expression has at most as many items as its
// collection, and task.NAME.items has at most the items of that task. If nothing is known, there are defaultMaxItems
// numbered slots.
func (e *environment) possibleSlots(expr hcl.Expression) (slots []string, numbered bool) {
	if loop, ok := hcl.UnwrapExpression(expr).(*hclsyntax.ForExpr); ok {
		slots, numbered = e.possibleSlots(loop.CollExpr)
		keepsKeys := loop.KeyExpr != nil && loop.KeyVar != "" && hcl.ExprAsKeyword(loop.KeyExpr) == loop.KeyVar
		if keepsKeys { // { for k, v in … : k => … }
			return slots, numbered
		}
		return numberedSlots(len(slots)), true
	}
	if t, diags := hcl.AbsTraversalForExpr(expr); !diags.HasErrors() && len(t) == 3 && t.RootName() == "task" {
		name, _ := step(t, 1)
		if attr, _ := step(t, 2); attr == "items" && e.tasks[name] != nil {
			return e.tasks[name].possibleSlots()
		}
	}
	if v, diags := e.eval(expr); !diags.HasErrors() && v.IsWhollyKnown() && !v.IsMarked() {
		if items, wrong := itemsOf(v, nil, expr.Range()); !wrong.HasErrors() {
			return itemKeys(items), false
		}
	}
	return numberedSlots(defaultMaxItems), true
}

// possibleSlots gives the slots for a loop over the items of this task.
func (s *taskShape) possibleSlots() (slots []string, numbered bool) {
	if s.usesRunbook {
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

// assignItems gives the items by their slots; nil while they are not known. It fails if any item has no slot.
func (r *resultLoop) assignItems(current engine.Scope) (map[string]engine.Item, diag.List) {
	current.AllHosts = false // all tasks of a host must see the same items
	items, unknown, diags := r.evaluate(current)
	if unknown != nil || diags.HasErrors() {
		return nil, diags
	}
	bySlot := make(map[string]engine.Item, len(items))
	for i, item := range items {
		slot := item.Key
		if r.numbered {
			slot = strconv.Itoa(i)
		}
		if !slices.Contains(r.slots, slot) {
			return nil, diag.Error("Too many items", fmt.Sprintf("for_each has %d items, but this task can call its runbook at most %d times. "+
				"Set max_items = %[1]d or more in the task.", len(items), len(r.slots)), r.forEach.Expr.Range())
		}
		bySlot[slot] = item
	}
	return bySlot, nil
}

// hoistCondition moves a `when` that does not use `each` from body to pos, so that for_each need not be valid on hosts
// where the condition is false.
func (bu *builder) hoistCondition(body *hclsyntax.Body, pos position) position {
	if when := body.Attributes["when"]; when != nil && !slices.ContainsFunc(when.Expr.Variables(), isEach) {
		pos.inherited = bu.inherit(hcl.Attributes{"when": when.AsHCLAttribute()}, pos, "")
		delete(body.Attributes, "when")
	}
	return pos
}

// slotItems stand for the slots while the runbook is built.
func (r *resultLoop) slotItems() []engine.Item {
	return lists.Map(r.slots, func(slot string) engine.Item { return engine.Item{Key: slot, Value: cty.DynamicVal} })
}

// callsByKey gives the calls of a task by the keys of their items; nil while those are not known.
func (s *taskShape) callsByKey(current engine.Scope) map[string]*taskShape {
	if s.loop == nil {
		return s.byItem
	}
	items, diags := s.loop.assignItems(current)
	if items == nil && !diags.HasErrors() {
		return nil
	}
	calls := map[string]*taskShape{}
	for slot, item := range items {
		if call := s.byItem[slot]; call != nil {
			calls[item.Key] = call
		}
	}
	return calls
}
