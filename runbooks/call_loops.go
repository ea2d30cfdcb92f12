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
// of the runbook, a slot, for each possible item (ADR 141).
//
// If the possible keys are known, each slot is named after a key. Otherwise the slots are numbered, and are filled in order.
// Slot 1 may then get "sda" in one run and "sdb" in the next, so the engine also needs the identity of the item.
//
// Every slot has a hidden variable, here called ITEM, which replaces HCL's `each`. It is null in an empty slot, whose call is
// skipped. A parameter named slot is the declaration of ITEM, and one named each or item is its value.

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

// identifyItem returns the function for engine.Task.LoopItem. outer is the same function of an enclosing loop, or nil.
// In nested loops, the identity is the pair of both identities, or null if either slot is empty.
func identifyItem(slot *binding, outer func(engine.Scope) cty.Value) func(engine.Scope) cty.Value {
	return func(current engine.Scope) cty.Value {
		identity := slotItemIdentity(slot, current)
		if outer == nil || identity.IsNull() {
			return identity
		}
		enclosing := outer(current)
		if enclosing.IsNull() {
			return enclosing
		}
		return cty.TupleVal([]cty.Value{enclosing, identity})
	}
}

// slotItemIdentity identifies an item of a map by its key, and an item of a list by its index and value. A value that
// may contain a task's result differs between runs, and is left out.
func slotItemIdentity(slot *binding, current engine.Scope) cty.Value {
	each := slot.compute(current).value
	if !each.IsKnown() || each.IsNull() {
		return each
	}
	key, value := each.GetAttr("key"), each.GetAttr("value")
	_, isListIndex := inNumericOrder([]string{key.AsString()}) // The second result says whether the key is a number.
	// With for_each = task.NAME.items, which uses a whole collection, each value is the result of one item of that task.
	mayContainResult := slot.uses.usesWholeCollection() && !value.Type().IsPrimitiveType()
	if isListIndex && !mayContainResult {
		return each
	}
	return key
}
