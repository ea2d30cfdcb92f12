package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// If a task calls a runbook with a for_each over earlier results, the items are unknown when the steps are built. So a
// fixed number of calls, the slots, is reserved (see call_loops.go). With 25 slots and 3 items, 22 slots stay empty.
//
// buildItemCall prepares each slot in three steps. bindSlot declares a binding, a lazily evaluated value, that
// looks up the slot's item during the run. bindEachToSlot makes `each` in the call's arguments read that binding.
// onlyIfFilled adds the condition that skips an empty slot.

// bindSlot declares the lazily evaluated value of `each` for a slot. The value is null if the slot is empty.
func (bu *builder) bindSlot(loop *resultLoop, call *hcl.Block, slotKey string) *binding {
	b := &binding{ref: ref{itemKind, call.Labels[1] + "[" + slotKey + "]"}, expr: loop.forEach.Expr, env: bu.env}
	b.collectUses()
	b.compute = func(current engine.Scope) bindingResult {
		items, diags := loop.assignItems(current)
		if items == nil { // for_each is not known yet, or has failed
			return bindingResult{value: cty.DynamicVal, failure: firstError(diags)}
		}
		if item, filled := items[slotKey]; filled {
			return bindingResult{value: eachOf(&item)}
		}
		return bindingResult{value: cty.NullVal(cty.DynamicPseudoType)}
	}
	bu.env.bindings.add(b)
	return b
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

// onlyIfFilled returns pos with the added condition that the slot has an item. Steps built at pos inherit the condition.
func (bu *builder) onlyIfFilled(loop *resultLoop, slot *binding, call *hcl.Block, pos position) position {
	when := loop.forEach.AsHCLAttribute() // so that messages about the condition point to for_each
	when.Expr = dependingOnSlot(slot, loop.forEach.Expr, slotIsFilled)
	pos.inherited = bu.inherit(hcl.Attributes{"when": when}, pos, "")
	everyTask := pos.inherited.taskFields                       // these fields are copied to each task of the call
	everyTask.Condition += " has this item"                     // the text for the plan, which so far quotes for_each
	everyTask.LoopItem = identifyItem(slot, everyTask.LoopItem) // tells the engine which item the slot has got
	pos.inherited.hasItem = pos.inherited.when                  // for hostsWithItem
	// Some tasks are not allowed in such a loop. call_places.go refuses them with this information.
	pos.calledIn.loop = describeCall(call, "a loop over results")
	pos.calledIn.numbered = pos.calledIn.numbered || loop.numbered // numbered slots are "0", "1"…, instead of possible keys
	return pos
}

// slotIsFilled computes the HCL condition `each != null`.
func slotIsFilled(each cty.Value, _ *hcl.EvalContext) (cty.Value, diag.List) {
	if !each.IsKnown() {
		return cty.UnknownVal(cty.Bool), nil
	}
	return cty.BoolVal(!each.IsNull()), nil
}

// dependingOnSlot wraps expr so that it is evaluated by the function value, which gets the slot's `each`. The wrapper
// declares a reference to the slot's binding, so that the binding is evaluated first.
func dependingOnSlot(slot *binding, expr hclsyntax.Expression, value func(cty.Value, *hcl.EvalContext) (cty.Value, diag.List)) hclsyntax.Expression {
	reference := hcl.Traversal{hcl.TraverseRoot{Name: slot.kind, SrcRange: expr.Range()}, hcl.TraverseAttr{Name: slot.name, SrcRange: expr.Range()}}
	r := wrapExpr(expr, func(_ hcl.Expression, ctx *hcl.EvalContext) (cty.Value, diag.List) {
		if failure := failuresIn(ctx).byRef[slot.ref]; failure != nil {
			return cty.DynamicVal, diag.List{new(*failure)}
		}
		each, _ := reference.TraverseAbs(ctx)
		return value(each, ctx)
	})
	// To the rest of the loader, the wrapper uses the slot's binding instead of `each`.
	r.bound = "each"
	r.implied = []hcl.Traversal{reference}
	return r
}

// hostsWithItem keeps a rolling block in a slot from visiting the hosts on which that slot is empty.
func (bu *builder) hostsWithItem(hasItem condition, over hostSelector) hostSelector {
	inSlot := hasItem.evaluate != nil
	if !inSlot || hasItem.facts { // facts are read only after the hosts are selected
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
