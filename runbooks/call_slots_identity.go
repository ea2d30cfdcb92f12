package runbooks

import (
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
)

// In a loop over results, each item gets one of several reserved calls of a runbook, a slot (see call_loops.go). Another
// run may put a different item into the same slot, so a task's name does not say which item it has worked on. This file
// gives the engine a value that does. The slot's binding computes the HCL variable `each`, which is null for an empty slot.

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
	_, isListIndex := inNumericOrder([]string{key.AsString()})
	mayContainResult := slot.uses.usesWholeCollection() && !value.Type().IsPrimitiveType() // as with for_each = task.NAME.items
	if isListIndex && !mayContainResult {
		return each
	}
	return key
}
