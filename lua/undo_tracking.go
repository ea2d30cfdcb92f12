package lua

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// A script registers an undo function before it makes a change, and may assign to the function's variables afterwards. This file
// decides which of those assignments the undo sees:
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
// An empty value such as false or 0 may itself be the value to restore, and a script may reuse a variable for its next piece of
// work. So even a tracked slot may keep its undoValue, in three cases:
//
//  1. The script has overwritten a frozen slot too, and so seems to have moved on (seemsToReuseVariables).
//  2. The script has set the empty value on purpose (freezeDeliberatelyEmptySlots).
//  3. The script has registered the same function again, which makes this undo superseded (freezeSupersededSlots).
//
// The undo may run after a crash, so its record in the journal is updated before each call that reads or changes a host. Ignored
// assignments are reported before the next change: as an error if the author may have meant either value, and otherwise as a
// warning. A superseded undo reports nothing, because the new values belong to the newer registration.

// trackingState is the part of an undoCapture that these steps maintain.
type trackingState struct {
	id   string // the ID of the undo
	call string // identifies the function and the arguments of undo.call

	registered        bool // the registration has been written to the journal
	hasChangeToRevert bool // the script has made a change, such as the shutdown, since the registration
	superseded        bool // the same function was registered again, so only the empty variables of this copy are still updated
	final             bool // the copy gets no more updates at all

	needsEncoding   bool // the copy has changed, so step 2 is due
	needsSaving     bool // the record has changed, so step 3 is due
	recordedLookups int  // how many of the script's lookups in the site, such as var("x"), the record has
}

// startTracking adds a new registration to the tracked ones. It replaces a registration with the same ID.
func (s *session) startTracking(c *undoCapture) {
	s.undos.tracked = slices.DeleteFunc(s.undos.tracked, func(old *undoCapture) bool { return old.id == c.id })
	for _, old := range s.undos.tracked {
		if old.name == c.name {
			old.supersedeBy(c)
		}
	}
	s.undos.tracked = append(s.undos.tracked, c)
}

// supersedeBy handles a second registration of the same function:
//
//	id = 100; undo.call("start"); shut_down(id)    -- c
//	id = 101; undo.call("start"); shut_down(id)    -- newer
//
// c must keep the 100, so those of its variables (slots) that have a value are frozen. In this example c is even final,
// because its change has been made, and an identical undo.call has taken over.
func (c *undoCapture) supersedeBy(newer *undoCapture) {
	c.superseded = true
	if c.call == newer.call && c.hasChangeToRevert {
		c.final = true
	}
	c.freezeSupersededSlots()
}

// noteAssignments takes steps 1 and 2. beforeRead is false if the next call may change a host. These steps also precede the
// calls that a resume only replays, so that the resume produces the same records.
func (s *session) noteAssignments(l *lua.LState, beforeRead bool) error {
	recorder, ok := s.environment().Undos.(undo.Recorder)
	if !ok {
		return nil
	}
	for _, c := range s.undos.tracked {
		if c.final || !c.registered { // Another Lua thread may still be writing the registration.
			continue
		}
		c.thread = l
		ignored := c.applyAssignments(beforeRead)
		if err := c.refreshRecord(); err != nil {
			return err
		}
		if beforeRead {
			continue
		}
		// Now there will be something to revert, so the ignored assignments matter.
		if err := c.refuseAmbiguity(ignored); err != nil {
			return err
		}
		c.warnOfIgnoredAssignments(recorder, ignored)
		if !c.hasChangeToRevert {
			c.hasChangeToRevert = true
			c.freezeDeliberatelyEmptySlots()
		}
	}
	return nil
}

// refreshRecord is step 2. Besides the variables, a record has the data of the loaded Lua modules, and the script's lookups.
func (c *undoCapture) refreshRecord() error {
	if c.session.preview != nil { // a preview stores no record, and must not read results that are not known yet
		return nil
	}
	c.needsEncoding = c.needsEncoding || c.hasUnrecordedModule()
	if c.needsEncoding {
		if err := c.encodeVariables(); err != nil {
			return err
		}
		c.needsEncoding = false
		c.needsSaving = true
	}
	if !c.superseded && c.recordedLookups != len(c.session.undos.lookups) {
		c.captureLookups()
		c.needsSaving = true
	}
	return nil
}

// saveUndoRecords is step 3. Afterwards, the final captures are no longer tracked.
func (s *session) saveUndoRecords() error {
	recorder, ok := s.activeUndoRecorder()
	if !ok {
		return nil
	}
	for _, c := range s.undos.tracked {
		if !c.needsSaving || c.needsEncoding { // needsEncoding is still set if step 2 has failed halfway
			continue
		}
		record, err := c.recordJSON()
		if err == nil {
			err = recorder.Update(context.WithoutCancel(s.meter.ctx), c.id, record)
		}
		if err != nil {
			return err
		}
		c.needsSaving = false
	}
	s.undos.tracked = slices.DeleteFunc(s.undos.tracked, func(c *undoCapture) bool { return c.final })
	return nil
}

// finishTracking takes the three steps a last time, when the script has ended. Errors are then only warnings.
func (s *session) finishTracking(failed bool) {
	recorder, ok := s.activeUndoRecorder()
	if !ok || len(s.undos.tracked) == 0 {
		return
	}
	restoreLimits := s.suspendLimitsForUndoRecords()
	defer restoreLimits()
	for _, c := range s.undos.tracked {
		if c.final {
			continue
		}
		c.thread = s.state
		ignored := c.applyAssignments(false) // as before a change
		if err := c.refreshRecord(); err != nil {
			recorder.Warn(err.Error())
		} else if failed {
			c.warnOfIgnoredAssignments(recorder, ignored)
		}
	}
	if err := s.saveUndoRecords(); err != nil {
		recorder.Warn(err.Error())
	}
}

// suspendLimitsForUndoRecords lets an interrupted script still record what it has done. The meter counts encoding as work of the
// script, and would refuse it. So the meter's error is set aside, and its next check is postponed.
func (s *session) suspendLimitsForUndoRecords() (restore func()) {
	const uncheckedWork = maxUndoRecord // one unit of work for each byte that a record may have
	endingErr := s.meter.over
	s.meter.over = nil
	s.meter.next = s.meter.steps + uncheckedWork
	return func() { s.meter.over = endingErr }
}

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

// refuseAmbiguity fails if one of the ignored assignments may be meant for the undo.
func (c *undoCapture) refuseAmbiguity(ignored []*slot) error {
	if c.superseded {
		return nil
	}
	for _, variable := range ignored {
		if !c.clearlyNeedsOldValue(variable) {
			return fmt.Errorf("%s has changed since undo.call(%q), and it is not clear which value the undo needs: "+
				"call undo.call after the assignment, or use another variable", variable.path, c.name)
		}
	}
	return nil
}

// clearlyNeedsOldValue reports whether the script has already changed a host while the variable had its old value.
//
// That proves nothing for a variable that was empty at undo.call, such as `limit = 0`. The 0 may be the value to restore, or a
// placeholder that the script fills in later.
func (c *undoCapture) clearlyNeedsOldValue(variable *slot) bool {
	mayBeFilledInLater := variable.tracked
	return c.hasChangeToRevert && !mayBeFilledInLater
}

// warnOfIgnoredAssignments gives one warning, which names the first variable that no earlier warning has covered.
func (c *undoCapture) warnOfIgnoredAssignments(recorder undo.Recorder, ignored []*slot) {
	first := slices.IndexFunc(ignored, func(variable *slot) bool { return !variable.warned })
	if first < 0 || c.superseded {
		return
	}
	if isOnlyPlanning := c.session.preview != nil; isOnlyPlanning {
		return
	}
	for _, variable := range ignored {
		variable.warned = true
	}
	text := fmt.Sprintf("the script has changed %s since it registered the undo %q, but the undo uses the earlier value",
		ignored[first].path, c.name)
	if file, line := c.session.currentLine(c.thread); line > 0 {
		text = fmt.Sprintf("%s:%d: %s. If the undo needs the new value, call undo.call again", file, line, text)
	}
	recorder.Warn(text)
}
