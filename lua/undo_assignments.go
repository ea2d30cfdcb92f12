package lua

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// A script registers an undo function before it makes a change, and may assign to the function's variables afterwards. This
// file decides which of those assignments the undo sees:
//
//	limit, stopped = 5, {}
//	undo.call("restore")   -- the function uses both variables
//	…                      -- the script changes a host
//	stopped[100] = true    -- this is progress, so the undo sees it
//	limit = 9              -- the undo still gets 5, the value to restore
//
// The undo (an undoCapture) has a slot for each variable and table field. A slot has two values: the script's present one
// (scriptValue), and the one that the undo gets (undoValue). There are two kinds of slots:
//
//   - A tracked slot, like stopped[100], is new or was empty at the registration. Assignments are copied to its undoValue.
//   - A frozen slot, like limit, is one that is not tracked. It keeps its undoValue.
//
// An empty value such as false or 0 may itself be the value to restore, and a script may reuse a variable for its next piece
// of work. So even a tracked slot may keep its undoValue, in three cases:
//
//  1. The script has overwritten a frozen slot too, and so seems to have moved on (seemsToReuseVariables).
//  2. The script has set the empty value on purpose (freezeDeliberatelyEmptySlots).
//  3. The script has registered the same function again, which makes this undo superseded (freezeSupersededSlots).

// applyAssignments copies the script's assignments to the slots, and returns the slots whose assignments it has ignored.
// It runs before each call that reads (beforeRead) or changes a host, and at the script's end.
func (c *undoCapture) applyAssignments(beforeRead bool) (ignored []*slot) {
	c.addNewFields()
	reusesVariables := c.seemsToReuseVariables()
	for _, s := range c.usedSlots {
		if !c.differs(s) {
			continue
		}
		isEmptied := !isEmpty(s.undoValue) && isEmpty(s.scriptValue())
		keepsOldValue := !s.tracked || (reusesVariables && c.mayNeedOldValue(s))
		switch {
		case keepsOldValue:
			ignored = append(ignored, s)
		case beforeRead && isEmptied:
			// `stopped = {}` may prepare the next undo.call, so it is not copied until the script changes a host or ends.
		default:
			c.copyAssignment(s)
		}
	}
	return ignored
}

// addNewFields makes an empty slot for each field that a table has gained.
func (c *undoCapture) addNewFields() {
	for _, t := range c.usedTables {
		for k, _ := t.table.Next(lua.LNil); k != lua.LNil; k, _ = t.table.Next(k) {
			if key := (slotKey{table: t.table, key: k}); c.slots[key] == nil {
				s := c.slotAt(key)
				s.undoValue = lua.LNil
				t.fields = append(t.fields, s)
				c.usedSlots = append(c.usedSlots, s)
			}
		}
	}
}

// copyAssignment gives the undo the current value of a slot.
func (c *undoCapture) copyAssignment(s *slot) {
	s.undoValue = s.scriptValue()
	s.updated = true
	// Once the script has made a change and has registered the function again, later values belong to the newer undo.
	isLastValue := c.superseded && c.hasChangeToRevert
	s.tracked = !isLastValue
	c.needsEncoding = true
	c.session.undos.updatedIDs[c.id] = true
}

// seemsToReuseVariables reports whether the script has overwritten a frozen slot:
//
//	id, old = 100, 0       -- id is frozen, but old is tracked, because 0 counts as empty
//	undo.call("restore")
//	…
//	id, old = 101, 7       -- the script has moved on to the next guest
//
// The undo keeps the id 100, so it must not get the 7, which belongs to guest 101.
func (c *undoCapture) seemsToReuseVariables() bool {
	return slices.ContainsFunc(c.usedSlots, func(s *slot) bool { return !s.tracked && c.differs(s) })
}

// mayNeedOldValue reports whether overwriting a tracked slot could lose something that the undo needs.
func (c *undoCapture) mayNeedOldValue(s *slot) bool {
	if isNewField := !s.isVariable && isEmpty(s.undoValue); isNewField {
		return false // stopped[id] = true overwrites nothing
	}
	// A value that was copied earlier always matters. The empty initial value matters once there is a change to revert.
	return c.hasChangeToRevert || s.updated
}

// freezeDeliberatelyEmptySlots is called before the script's first change after the registration. It freezes each local
// variable that looks empty, but already has the value to restore. The sign is an assignment between undo.define and undo.call:
//
//	local was_enabled
//	undo.define("restore", function() … end)
//	was_enabled = false
//	undo.call("restore")
func (c *undoCapture) freezeDeliberatelyEmptySlots() {
	for _, s := range c.usedSlots {
		atDefinition := c.session.undos.slotsAtDefinition[c.name][s.slotKey] // the slot as undo.define saw it
		isLocal := s.upvalue != nil
		setBeforeRegistration := atDefinition != nil && atDefinition.undoValue != s.undoValue && !s.updated
		if isLocal && setBeforeRegistration {
			s.tracked = false
		}
	}
}

// freezeSupersededSlots is called when the script registers the function of c again, as in the next iteration of a loop.
// From then on, assignments are meant for the new undo, so c tracks only the slots that still await a value.
func (c *undoCapture) freezeSupersededSlots() {
	for _, s := range c.usedSlots {
		hasItsValue := !isEmpty(s.undoValue)
		assignedForNewUndo := s.isVariable && c.differs(s)
		if hasItsValue || assignedForNewUndo {
			s.tracked = false
		}
	}
}

// differs reports whether the script has assigned another value than the undo gets.
func (c *undoCapture) differs(s *slot) bool {
	now := s.scriptValue()
	if now == s.undoValue {
		return false
	}
	// A guest's methods update its fields, such as its node after a migration. Those fields do not count as assigned.
	if t := c.tables[s.table]; t != nil && t.guest[s.key.String()] != nil {
		return false
	}
	bothNumbers := now.Type() == lua.LTNumber && s.undoValue.Type() == lua.LTNumber
	return !bothNumbers || now.String() != s.undoValue.String() // as text, because NaN is unequal to itself
}

// isEmpty reports whether a value is nil, false, 0, "" or a table without fields.
func isEmpty(v lua.LValue) bool {
	if t, isTable := v.(*lua.LTable); isTable {
		first, _ := t.Next(lua.LNil)
		return first == lua.LNil
	}
	return lua.LVIsFalse(v) || v == lua.LNumber(0) || v == lua.LString("")
}
