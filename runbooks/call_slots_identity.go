package runbooks

import (
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
)

// A task can call a runbook once for each disk that an earlier task finds. The steps are built before the disks are known, so a
// fixed number of calls, the slots, is reserved (see call_loops.go). Slot 1 may get "sda" in one run and "sdb" in the next.
// The engine must not confuse the work on those two disks, so this file computes the identity of the item in a slot.
//
// The parameter slot is the definition of the HCL variable `each` for one slot. That variable is null if the slot is empty.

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
