package runbooks

import (
	"fmt"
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
// of the runbook, a slot, for each possible item (ADR 141). This file reads the loop, and assigns the items to
// the slots during the run. If the possible keys are known, each slot is named after a key. Otherwise the slots are
// numbered, and are filled in order. call_slots.go makes each call use its item, or skip an empty slot.

const (
	// A slot's item is a named value, like local.NAME or arg.NAME, with itemKind in place of "local" or "arg". The # keeps
	// users' expressions from referring to it.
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
	loop := &resultLoop{forEach: attr, evaluate: bu.itemsFunc(attr.AsHCLAttribute(), body, bu.scope(pos, "").withSelf(), pos)}
	// Try for_each without a host or results. If it already has a value, its keys are the slots.
	items, unknown, diags := emptyWhereSkipped(pos.inherited, loop.evaluate)(engine.Scope{})
	bu.l.report(diags)
	loop.slots = itemKeys(items)
	if unknown != nil {
		loop.slots, loop.numbered = bu.env.possibleSlots(attr.Expr)
	}
	if limit := body.Attributes["max_items"]; limit != nil {
		count := bu.readMaxItems(limit) // validated even if it is not needed
		if loop.numbered {
			loop.slots = numberedSlots(count)
		}
	}
	return loop
}

// readMaxItems evaluates max_items, and reports an error unless it is a whole number from 1 to 1000.
func (bu *builder) readMaxItems(attr *hclsyntax.Attribute) int {
	count := defaultMaxItems
	content := &hcl.BodyContent{Attributes: hcl.Attributes{attr.Name: attr.AsHCLAttribute()}}
	bu.attributes(content).whole(attr.Name, 1, 1000, &count)
	return count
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

// hoistCondition treats a `when` that does not use `each` like the condition of an enclosing block: it removes the `when`
// from the task's body, and adds it to pos.inherited. for_each then need not be valid on hosts where the condition is false.
func (bu *builder) hoistCondition(body *hclsyntax.Body, pos position) position {
	if when := body.Attributes["when"]; when != nil && !slices.ContainsFunc(when.Expr.Variables(), isEach) {
		pos.inherited = bu.inherit(hcl.Attributes{"when": when.AsHCLAttribute()}, pos, "")
		delete(body.Attributes, "when")
	}
	return pos
}

// slotItems returns a placeholder item of unknown value for each slot, with which its call is built.
func (r *resultLoop) slotItems() []engine.Item {
	return lists.Map(r.slots, func(slot string) engine.Item { return engine.Item{Key: slot, Value: cty.DynamicVal} })
}

// callsByKey returns the shape (the structure of the result) of each runbook call of a looping task, by item key. It
// returns nil while the items are unknown. s.byItem is indexed by key in an ordinary loop, but by slot in a loop over results.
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
