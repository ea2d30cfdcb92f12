package runbooks

import (
	"maps"
	"slices"
	"strconv"

	"github.com/zclconf/go-cty/cty"
)

// task.NAME.items is an object. If the task's for_each was a list, its keys are "0", "1" and so on. HCL visits an object's
// keys alphabetically, so `[for i in task.NAME.items : i.stdout]` would put item 10 before item 2. This file restores the
// list's order. The resultUsage describes the expression that reads the items.

// inOrder returns the items as a tuple in numeric order. It leaves the object unchanged if the expression does more than
// loop over it, if the order is already right, or if a tuple would renumber keys that the expression uses.
func (usage resultUsage) inOrder(object cty.Value) cty.Value {
	const firstMisplaced = 10
	if !usage.onlyLoopsOverItems || !object.IsKnown() || !object.Type().IsObjectType() {
		return object
	}
	byKey := valueMap(object)
	keys, numeric := inNumericOrder(slices.Collect(maps.Keys(byKey)))
	if !numeric || len(keys) == 0 {
		return object
	}
	last, _ := strconv.Atoi(keys[len(keys)-1]) // it is numeric
	alreadyInOrder := last < firstMisplaced
	wouldRenumber := last != len(keys)-1 // the keys have gaps, for example from skipped items
	if alreadyInOrder || (wouldRenumber && usage.usesItemKeys) {
		return object
	}
	return cty.TupleVal(valuesOf(keys, func(key string) cty.Value { return byKey[key] }))
}

// inNumericOrder sorts keys by their values, if all are indexes of a list.
func inNumericOrder(keys []string) (sorted []string, numeric bool) {
	values := make(map[string]int, len(keys))
	for _, key := range keys {
		n, err := strconv.Atoi(key)
		if err != nil || n < 0 || strconv.Itoa(n) != key {
			return keys, false
		}
		values[key] = n
	}
	return slices.SortedFunc(slices.Values(keys), func(a, b string) int { return values[a] - values[b] }), true
}
