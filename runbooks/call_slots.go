package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// A task can call a runbook once for each item of an earlier task's result:
//
//	task "check_disk" "all" {
//	  for_each = toset(split(" ", task.disks.stdout))
//	  disk     = each.value
//	}
//
// The steps must be built before the items are known. So the builder reserves a fixed number of calls, the slots (see
// call_loops.go), and the run assigns the items to them. With 25 slots and 3 items, 22 slots stay empty.
//
// Every slot has a hidden variable for its item, which these comments call ITEM. It replaces HCL's `each`, and has the same
// fields, key and value. In effect, buildItemCall uses this file to rewrite the call above, once per slot:
//
//	ITEM = the slot's item, or null   (bindSlot)
//	disk = ITEM.value                 (bindEachToSlot)
//	when = ITEM != null               (onlyIfFilled)
//
// In the Go code, a parameter named slot is the declaration of ITEM, and one named each or item is ITEM's value.

// bindSlot declares ITEM as a binding: a named value that, like a local value, is computed when an expression uses it.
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

// bindEachToSlot returns a function that rewrites one argument of the call, so that `each` means ITEM. In an empty slot the
// argument fails, but the slot's tasks are skipped and ignore the error.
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

// onlyIfFilled returns the position at which the slot's steps are built. They inherit the condition ITEM != null from it.
func (bu *builder) onlyIfFilled(loop *resultLoop, slot *binding, call *hcl.Block, pos position) position {
	pos.inherited = bu.inheritSlotCondition(loop, slot, pos)

	// Some tasks are not allowed in such a loop, or in one whose slots have only numbers as keys. call_places.go refuses them.
	pos.calledIn.loopSentence = describeCall(call, "a loop over results")
	pos.calledIn.numberedLoop = pos.calledIn.numberedLoop || loop.numbered
	return pos
}

// inheritSlotCondition returns the settings that the steps would inherit if the call had `when = ITEM != null`.
func (bu *builder) inheritSlotCondition(loop *resultLoop, slot *binding, pos position) inheritedSettings {
	when := loop.forEach.AsHCLAttribute() // The condition has no source text of its own, so messages quote for_each.
	when.Expr = dependingOnSlot(slot, loop.forEach.Expr, slotIsFilled)
	inherited := bu.inherit(hcl.Attributes{"when": when}, pos, "")
	inherited.hasItem = inherited.when // for hostsWithItem

	// The prototype is an engine.Task that never runs. Its fields are merged into every task of the slot.
	inherited.prototype.Condition += " has this item"                               // the plan shows this after the text of for_each
	inherited.prototype.LoopItem = identifyItem(slot, inherited.prototype.LoopItem) // tells the engine which item the slot has got
	return inherited
}

// slotIsFilled computes ITEM != null.
func slotIsFilled(each cty.Value, _ *hcl.EvalContext) (cty.Value, diag.List) {
	if !each.IsKnown() {
		return cty.UnknownVal(cty.Bool), nil
	}
	return cty.BoolVal(!each.IsNull()), nil
}

// slotFunc computes a value from ITEM.
type slotFunc func(item cty.Value, ctx *hcl.EvalContext) (cty.Value, diag.List)

// dependingOnSlot returns an expression that looks like expr in messages, but gets its value from compute.
func dependingOnSlot(slot *binding, expr hclsyntax.Expression, compute slotFunc) hclsyntax.Expression {
	itemReference := newReference(slot.kind, slot.name, expr.Range())
	wrapped := wrapExpr(expr, func(_ hcl.Expression, ctx *hcl.EvalContext) (cty.Value, diag.List) {
		if failure := failuresIn(ctx).byRef[slot.ref]; failure != nil { // ITEM could not be computed
			return cty.DynamicVal, diag.List{new(*failure)}
		}
		item, _ := itemReference.TraverseAbs(ctx)
		return compute(item, ctx)
	})
	// ctx gets only the bindings that an expression lists as its variables. So remove `each` from that list, and add ITEM.
	wrapped.suppliedName = "each"
	wrapped.extraReferences = []hcl.Traversal{itemReference}
	return wrapped
}

// hostsWithItem keeps a rolling block in a slot from visiting the hosts on which that slot is empty. hasItem is the
// condition ITEM != null, and over selects the block's hosts.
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
