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

// This file implements a task that calls a runbook with a for_each that depends on earlier results. The tasks of a run
// are fixed before it starts, when the items are still unknown. So the builder reserves one call of the runbook, a
// slot, for each possible item, and the run skips the slots that stay empty. See ADR 141.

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

// loopOverResults reads for_each and max_items.
func (bu *builder) loopOverResults(body *hclsyntax.Body, p position) *resultLoop {
	attr := body.Attributes["for_each"]
	sc := bu.scope(p, "")
	sc.self = true
	loop := &resultLoop{forEach: attr, evaluate: bu.itemsFunc(attr.AsHCLAttribute(), body, sc, p)}
	items, unknown, diags := emptyWhereSkipped(p.inherited, loop.evaluate)(engine.Scope{})
	bu.l.report(diags)
	loop.slots = itemKeys(items)
	if unknown != nil {
		loop.slots, loop.numbered = bu.env.possibleSlots(attr.Expr)
	}
	if limit := body.Attributes["max_items"]; limit != nil {
		count := defaultMaxItems
		bu.attributes(&hcl.BodyContent{Attributes: hcl.Attributes{limit.Name: limit.AsHCLAttribute()}}).whole(limit.Name, 1, 1000, &count)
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

// possibleSlots derives the slots from the collection that an expression filters or maps.
func (e *environment) possibleSlots(expr hcl.Expression) (slots []string, numbered bool) {
	if loop, ok := hcl.UnwrapExpression(expr).(*hclsyntax.ForExpr); ok {
		slots, numbered = e.possibleSlots(loop.CollExpr)
		if loop.KeyExpr != nil && loop.KeyVar != "" && hcl.ExprAsKeyword(loop.KeyExpr) == loop.KeyVar {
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
		if !part.items {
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
func (r *resultLoop) assignItems(m moment) (map[string]engine.Item, diag.List) {
	m.AllHosts = false // all tasks of a host must see the same items
	items, unknown, diags := r.evaluate(m)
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

// bindSlot declares the lazily evaluated value of `each` for a slot. The value is null if the slot is empty.
func (bu *builder) bindSlot(r *resultLoop, call *hcl.Block, slot string) *binding {
	b := &binding{ref: ref{itemKind, call.Labels[1] + "[" + slot + "]"}, expr: r.forEach.Expr, env: bu.env}
	b.collectUses()
	b.compute = func(m moment) bindingResult {
		items, diags := r.assignItems(m)
		if items == nil {
			return bindingResult{value: cty.DynamicVal, failure: firstError(diags)}
		}
		if item, filled := items[slot]; filled {
			return bindingResult{value: eachOf(&item)}
		}
		return bindingResult{value: cty.NullVal(cty.DynamicPseudoType)}
	}
	bu.env.bindings.add(b)
	return b
}

// dependingOnSlot evaluates an expression with the value of a slot's binding.
func dependingOnSlot(slot *binding, expr hclsyntax.Expression, value func(cty.Value, *hcl.EvalContext) (cty.Value, diag.List)) hclsyntax.Expression {
	reference := hcl.Traversal{hcl.TraverseRoot{Name: slot.kind, SrcRange: expr.Range()}, hcl.TraverseAttr{Name: slot.name, SrcRange: expr.Range()}}
	r := wrapExpr(expr, func(_ hcl.Expression, ctx *hcl.EvalContext) (cty.Value, diag.List) {
		if failure := failuresIn(ctx).byRef[slot.ref]; failure != nil {
			return cty.DynamicVal, diag.List{new(*failure)}
		}
		each, _ := reference.TraverseAbs(ctx)
		return value(each, ctx)
	})
	r.bound = "each"
	r.implied = []hcl.Traversal{reference}
	return r
}

// bindEachToSlot returns a rewrite that binds `each` to the slot's item. In an empty slot the expression fails, but the
// slot's tasks are skipped and ignore the error.
func bindEachToSlot(slot *binding) func(*hclsyntax.Attribute) hclsyntax.Expression {
	return func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		if !slices.ContainsFunc(attr.Expr.Variables(), isEach) {
			return attr.Expr
		}
		return dependingOnSlot(slot, attr.Expr, func(each cty.Value, ctx *hcl.EvalContext) (cty.Value, diag.List) {
			return attr.Expr.Value(withName(ctx, "each", each))
		})
	}
}

// onlyIfFilled returns p with the added condition that the slot has an item. Steps built at p inherit the condition.
func (bu *builder) onlyIfFilled(r *resultLoop, slot *binding, call *hcl.Block, p position) position {
	when := r.forEach.AsHCLAttribute()
	when.Expr = dependingOnSlot(slot, r.forEach.Expr, func(each cty.Value, _ *hcl.EvalContext) (cty.Value, diag.List) {
		return knownUnless(!each.IsKnown(), cty.BoolVal(!each.IsNull())), nil
	})
	p.inherited = bu.inherit(hcl.Attributes{"when": when}, p, "")
	p.inherited.taskFields.Condition += " has this item"
	p.inherited.taskFields.LoopItem = identifyItem(slot, p.inherited.taskFields.LoopItem)
	p.inherited.hasItem = p.inherited.when
	p.calledIn.loop = describeCall(call, "a loop over results")
	p.calledIn.numbered = p.calledIn.numbered || r.numbered
	return p
}

// hostsWithItem keeps a rolling block in a slot from visiting the hosts on which that slot is empty.
func (bu *builder) hostsWithItem(hasItem condition, over hostSelector) hostSelector {
	if hasItem.evaluate == nil || hasItem.facts {
		return over
	}
	return func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		names, unknown, diags := over(s)
		if unknown != nil || diags.HasErrors() {
			return nil, unknown, diags
		}
		kept := []string{}
		for _, name := range names {
			holds, undecided, problems := hasItem.evaluate(bu.env.onHost(s, name))
			if undecided != nil {
				return nil, undecided, diags
			}
			if holds || problems.HasErrors() { // the host's first task reports the error
				kept = append(kept, name)
			}
		}
		return kept, nil, diags
	}
}

// identifyItem makes engine.Task.LoopItem. outer is that of an enclosing loop, or nil. An item that may contain a task's
// result differs between runs, so only its key identifies it.
func identifyItem(slot *binding, outer func(engine.Scope) cty.Value) func(engine.Scope) cty.Value {
	return func(m moment) cty.Value {
		identity := slot.compute(m).value
		if identity.IsKnown() && !identity.IsNull() {
			key, value := identity.GetAttr("key"), identity.GetAttr("value")
			_, isIndex := inNumericOrder([]string{key.AsString()})
			if !isIndex || (slot.uses.takesAllItems() && !value.Type().IsPrimitiveType()) {
				identity = key
			}
		}
		if outer == nil || identity.IsNull() {
			return identity
		}
		enclosing := outer(m)
		if enclosing.IsNull() {
			return enclosing
		}
		return cty.TupleVal([]cty.Value{enclosing, identity})
	}
}

// hoistCondition moves a `when` that does not use `each` from body to p, so that for_each need not be valid on hosts
// where the condition is false.
func (bu *builder) hoistCondition(body *hclsyntax.Body, p position) position {
	if when := body.Attributes["when"]; when != nil && !slices.ContainsFunc(when.Expr.Variables(), isEach) {
		p.inherited = bu.inherit(hcl.Attributes{"when": when.AsHCLAttribute()}, p, "")
		delete(body.Attributes, "when")
	}
	return p
}

// slotItems stand for the slots while the runbook is built.
func (r *resultLoop) slotItems() []engine.Item {
	return lists.Map(r.slots, func(slot string) engine.Item { return engine.Item{Key: slot, Value: cty.DynamicVal} })
}

// callsByKey gives the calls of a task by the keys of their items; nil while those are not known.
func (s *taskShape) callsByKey(m moment) map[string]*taskShape {
	if s.loop == nil {
		return s.byItem
	}
	items, diags := s.loop.assignItems(m)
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
