package lua

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// This file decides which assignments an undo function sees, if the script makes them after registering the undo:
//
//	limit, stopped = 5, {}
//	undo.call("restore")   -- the function uses both variables
//	stopped[100] = true    -- progress: the undo sees it
//	limit = 9              -- the undo still gets 5, the value to restore
//
// A slot is a variable or a table field. slot.value is what the undo gets, and slot.read() what the script has now.
// A slot is either tracked, so that assignments are copied to it (it is then "updated"), or frozen.
//
//  1. A slot that is new, or was empty at the registration, is tracked. All others are frozen.
//  2. A script that overwrites a frozen slot seems to reuse its variables, as in `id, old = 101, 7` for the next guest.
//     The tracked slot old then also keeps its value, if the undo may need it.
//  3. `stopped = {}` is not copied before a call that only reads a host: it may prepare the next registration.
//  4. A local that was set between undo.define and undo.call is frozen at the first change to a host, even if it is
//     empty. An example is was_enabled = false.
//  5. If the function is registered again, the older ("superseded") undo tracks only slots that still await a value.

// applyAssignments applies rules 1 to 3 to each slot that the script has changed, and updates the record. It returns the
// changed slots that keep their old value.
// It runs before each call that leaves the script, and at the script's end.
func (c *undoCapture) applyAssignments(l *lua.LState, beforeRead bool) (ignored []*slot, err error) {
	c.thread = l
	c.addNewFields()
	frozenSlotChanged := slices.ContainsFunc(c.usedSlots, func(entry *slot) bool { return !entry.tracked && c.differs(entry) })
	for _, entry := range c.usedSlots {
		if !c.differs(entry) {
			continue
		}
		isEmptied := !isEmpty(entry.value) && isEmpty(entry.read())
		switch {
		case !entry.tracked: // rule 1
			ignored = append(ignored, entry)
		case frozenSlotChanged && c.mayNeedOldValue(entry): // rule 2
			ignored = append(ignored, entry)
		case beforeRead && isEmptied: // rule 3
		default:
			c.copyAssignment(entry)
		}
	}
	if c.session.preview != nil { // a preview stores no record, and must not read results that are not known yet
		return ignored, nil
	}
	if err := c.refreshRecord(); err != nil {
		return nil, err
	}
	return ignored, nil
}

// mayNeedOldValue reports whether overwriting a slot could lose something that the undo needs.
func (c *undoCapture) mayNeedOldValue(entry *slot) bool {
	isNewField := !entry.isVariable && isEmpty(entry.value) // such as stopped[id] = true, which overwrites nothing
	// Before any change or update, the slot still has its empty initial value, and there is nothing to restore.
	return !isNewField && (c.changeMade || entry.updated)
}

// copyAssignment gives the undo the current value of a slot.
func (c *undoCapture) copyAssignment(entry *slot) {
	entry.value = entry.read()
	entry.updated = true
	laterValuesAreForNewerUndo := c.superseded && c.changeMade
	entry.tracked = !laterValuesAreForNewerUndo
	c.outdated = true
	c.session.undos.updatedIDs[c.id] = true
}

// markFirstChange applies rule 4, before the script's first change after the registration.
func (c *undoCapture) markFirstChange() {
	c.changeMade = true
	for _, entry := range c.usedSlots {
		atDefinition := c.session.undos.slotsAtDefinition[c.name][entry.slotKey] // the slot as undo.define saw it
		isLocal := entry.upvalue != nil
		setBeforeRegistration := atDefinition != nil && atDefinition.value != entry.value && !entry.updated
		if isLocal && setBeforeRegistration {
			entry.tracked = false
		}
	}
}

// freezeSupersededSlots applies rule 5, when the function of c is registered again.
func (c *undoCapture) freezeSupersededSlots() {
	for _, entry := range c.usedSlots {
		hasItsValue := !isEmpty(entry.value)
		assignedForNewUndo := entry.isVariable && c.differs(entry)
		if hasItsValue || assignedForNewUndo {
			entry.tracked = false
		}
	}
}

// addNewFields makes an empty slot for each field that a table has gained.
func (c *undoCapture) addNewFields() {
	for _, t := range c.usedTables {
		for k, _ := t.table.Next(lua.LNil); k != lua.LNil; k, _ = t.table.Next(k) {
			if key := (slotKey{table: t.table, key: k}); c.slots[key] == nil {
				entry := c.slotAt(key)
				entry.value = lua.LNil
				t.fields = append(t.fields, entry)
				c.usedSlots = append(c.usedSlots, entry)
			}
		}
	}
}

// differs reports whether the script has assigned another value than the undo gets.
func (c *undoCapture) differs(entry *slot) bool {
	now := entry.read()
	if now == entry.value {
		return false
	}
	if t := c.tables[entry.table]; t != nil && t.guest[entry.key.String()] != nil { // a guest's methods update its fields
		return false
	}
	bothNumbers := now.Type() == lua.LTNumber && entry.value.Type() == lua.LTNumber
	return !bothNumbers || now.String() != entry.value.String() // as text, because NaN is unequal to itself
}

// isEmpty reports whether a value is nil, false, 0, "" or a table without fields.
func isEmpty(v lua.LValue) bool {
	if t, isTable := v.(*lua.LTable); isTable {
		first, _ := t.Next(lua.LNil)
		return first == lua.LNil
	}
	return lua.LVIsFalse(v) || v == lua.LNumber(0) || v == lua.LString("")
}
