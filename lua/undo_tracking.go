package lua

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// An undo function is a Lua function that a script registers with undo.call to revert a change. It may run later in
// another process, so its variables are recorded at the registration (undo_capture.go). This file decides which later
// assignments are recorded too.
//
// A variable or table field is called a slot. A slot that is empty at the registration is assumed to hold the script's
// progress, and is tracked: after `stopped = {}`, the undo sees each guest that the script adds. Any other slot, such
// as `old_value = 5`, keeps its value. If the intention is unclear, the script fails or gets a warning.
//
// noteAssignments and saveUndoRecords run before each call that leaves the script, and finishTracking at its end.

// undoRecorder has the additional methods of pxrun's own implementation of Undos.
type undoRecorder = undo.Recorder

// trackingState is the state of a capture after its registration.
type trackingState struct {
	// id is the undo's ID. call identifies its function and argument values.
	id, call string
	// registered is false while the registration is written, during which the other functions of a parallel go on.
	registered bool
	// changeMade says that the script has made a change since the registration.
	changeMade bool
	// superseded says that the function was registered again. ended says that this was with the same values.
	superseded, ended bool
	// outdated says that the slots differ from the record, and unsaved that the record differs from the journal.
	outdated, unsaved bool
	// lookupCount counts the lookups of the script that the record has.
	lookupCount int
}

// startTracking begins to track the variables of a new registration. Assignments that prepared this registration are
// not copied to earlier registrations of the same function.
func (s *session) startTracking(c *undoCapture) {
	s.undos.tracked = slices.DeleteFunc(s.undos.tracked, func(old *undoCapture) bool { return old.id == c.id })
	for _, old := range s.undos.tracked {
		if old.name != c.name {
			continue
		}
		old.superseded = true
		old.ended = old.ended || (old.call == c.call && old.changeMade)
		for _, place := range old.usedSlots {
			hasItsValue := !isEmpty(place.value)
			assignedForNewUndo := place.isVariable && old.differs(place)
			if hasItsValue || assignedForNewUndo {
				place.tracked = false
			}
		}
	}
	s.undos.tracked = append(s.undos.tracked, c)
}

// noteAssignments updates all tracked undos before each call that accesses the outside world. It also runs before
// replayed calls, so that a resume produces the same records. changes is false before a read-only call.
func (s *session) noteAssignments(l *lua.LState, changes bool) error {
	recorder, ok := s.environment().Undos.(undoRecorder)
	if !ok {
		return nil
	}
	for _, c := range s.undos.tracked {
		if c.ended || !c.registered {
			continue
		}
		ignored, err := c.applyAssignments(l, !changes)
		if err != nil {
			return err
		}
		if !changes {
			continue
		}
		if err := c.refuseAmbiguity(ignored); err != nil {
			return err
		}
		c.warnOfIgnoredAssignments(recorder, ignored)
		if !c.changeMade {
			c.markFirstChange()
		}
	}
	return nil
}

// saveUndoRecords writes the records that noteAssignments has changed to the journal.
func (s *session) saveUndoRecords(*lua.LState) error {
	recorder, ok := s.environment().Undos.(undoRecorder)
	if !ok || s.preview != nil {
		return nil
	}
	for _, c := range s.undos.tracked {
		if !c.unsaved || c.outdated { // a record stays outdated if its encoding has failed halfway
			continue
		}
		record, err := c.recordJSON()
		if err == nil {
			err = recorder.Update(context.WithoutCancel(s.meter.ctx), c.id, record)
		}
		if err != nil {
			return err
		}
		c.unsaved = false
	}
	s.undos.tracked = slices.DeleteFunc(s.undos.tracked, func(c *undoCapture) bool { return c.ended })
	return nil
}

// finishTracking completes the records when the script has ended. After a failure it warns of values that they do not have.
func (s *session) finishTracking(failed bool) {
	recorder, ok := s.environment().Undos.(undoRecorder)
	if !ok || s.preview != nil || len(s.undos.tracked) == 0 {
		return
	}
	// An interrupted script must also record what it has done. Encoding counts against the script's limits, so the
	// error that ended the script is set aside, and the next check of the limits is postponed.
	over := s.meter.over
	s.meter.over = nil
	s.meter.next = s.meter.steps + maxUndoRecord
	defer func() { s.meter.over = over }()
	for _, c := range s.undos.tracked {
		if c.ended {
			continue
		}
		if ignored, err := c.applyAssignments(s.state, false); err != nil {
			recorder.Warn(err.Error())
		} else if failed {
			c.warnOfIgnoredAssignments(recorder, ignored)
		}
	}
	if err := s.saveUndoRecords(s.state); err != nil {
		recorder.Warn(err.Error())
	}
}

// isEmpty reports whether a value is nil, false, 0, "" or a table without fields.
func isEmpty(v lua.LValue) bool {
	if t, isTable := v.(*lua.LTable); isTable {
		first, _ := t.Next(lua.LNil)
		return first == lua.LNil
	}
	return lua.LVIsFalse(v) || v == lua.LNumber(0) || v == lua.LString("")
}

// undoID gives equal registrations the same ID, unless the record of the earlier one has changed since.
func (s *session) undoID(identity string) string {
	for {
		identity = fmt.Sprintf("%.8x", sha256.Sum256([]byte(identity)))
		if !s.undos.updated[identity] {
			return identity
		}
	}
}

// differs reports whether the script has assigned another value than the undo gets.
func (c *undoCapture) differs(place *slot) bool {
	now := place.read()
	if now == place.value {
		return false
	}
	if t := c.tables[place.table]; t != nil && t.guest[place.key.String()] != nil { // a guest's methods update its fields
		return false
	}
	bothNumbers := now.Type() == lua.LTNumber && place.value.Type() == lua.LTNumber
	return !bothNumbers || now.String() != place.value.String() // as text, because NaN is unequal to itself
}

// addNewFields makes an empty slot for each field that a table has gained.
func (c *undoCapture) addNewFields() {
	for _, t := range c.usedTables {
		for k, _ := t.table.Next(lua.LNil); k != lua.LNil; k, _ = t.table.Next(k) {
			if key := (slotKey{table: t.table, key: k}); c.slots[key] == nil {
				place := c.slotAt(key)
				place.value = lua.LNil
				t.fields = append(t.fields, place)
				c.usedSlots = append(c.usedSlots, place)
			}
		}
	}
}

// applyAssignments copies the script's assignments to the record, and returns the changed slots that keep their old
// value. Before a read-only call, no slot is emptied, because the script may be preparing its next registration.
func (c *undoCapture) applyAssignments(l *lua.LState, beforeRead bool) (ignored []*slot, err error) {
	c.l = l
	c.addNewFields()
	// If the script has overwritten an untracked variable, its other assignments may not be meant for this undo either.
	reused := slices.ContainsFunc(c.usedSlots, func(place *slot) bool { return !place.tracked && c.differs(place) })
	for _, place := range c.usedSlots {
		if !c.differs(place) {
			continue
		}
		isAddition := !place.isVariable && isEmpty(place.value) // such as stopped[id] = true, which overwrites nothing
		mayNeedOldValue := c.changeMade || place.updated
		isAmbiguous := reused && !isAddition && mayNeedOldValue
		isEmptied := !isEmpty(place.value) && isEmpty(place.read())
		switch {
		case !place.tracked || isAmbiguous:
			ignored = append(ignored, place)
		case beforeRead && isEmptied: // decided before the next change
		default:
			c.copyAssignment(place)
		}
	}
	if c.s.preview != nil { // a preview stores no record, and must not read results that are not known yet
		return ignored, nil
	}
	if err := c.refreshRecord(); err != nil {
		return nil, err
	}
	return ignored, nil
}

// copyAssignment gives the undo the current value of a slot.
func (c *undoCapture) copyAssignment(place *slot) {
	place.value = place.read()
	place.updated = true
	laterValuesAreForNewerUndo := c.superseded && c.changeMade
	place.tracked = !laterValuesAreForNewerUndo
	c.outdated = true
	c.s.undos.updated[c.id] = true
}

// refreshRecord encodes the variables and the lookups again if they have changed.
func (c *undoCapture) refreshRecord() error {
	if c.outdated || c.hasUnrecordedModule() {
		c.outdated = true
		if err := c.encodeVariables(); err != nil {
			return err
		}
		c.outdated, c.unsaved = false, true
	}
	if !c.superseded && c.lookupCount != len(c.s.undos.lookups) {
		c.captureLookups()
		c.unsaved = true
	}
	return nil
}

// markFirstChange is called at the first change after the registration. It stops tracking the variables that the script
// set to false, 0 or "" before the registration and has not assigned since: they hold a value to restore.
func (c *undoCapture) markFirstChange() {
	c.changeMade = true
	for _, place := range c.usedSlots {
		declared := c.s.undos.declared[c.name][place.slotKey]
		wasSet := place.upvalue != nil && declared != nil && declared.value != place.value
		if wasSet && !place.updated {
			place.tracked = false
		}
	}
}

// refuseAmbiguity fails if a value that the record has left out may be meant for the undo.
func (c *undoCapture) refuseAmbiguity(ignored []*slot) error {
	if c.superseded { // the new values belong to the newer registration
		return nil
	}
	for _, place := range ignored {
		holdsValueToRestore := c.changeMade && !place.tracked
		if !holdsValueToRestore {
			return fmt.Errorf("%s has changed since undo.call(%q), and it is not clear which value the undo needs: "+
				"call undo.call after the assignment, or use another variable", place.path, c.name)
		}
	}
	return nil
}

// warnOfIgnoredAssignments reports the first slot that is not reported yet.
func (c *undoCapture) warnOfIgnoredAssignments(recorder undoRecorder, ignored []*slot) {
	i := slices.IndexFunc(ignored, func(place *slot) bool { return !place.warned })
	if i < 0 || c.superseded || c.s.preview != nil {
		return
	}
	for _, place := range ignored {
		place.warned = true
	}
	text := fmt.Sprintf("the script has changed %s since it registered the undo %q, but the undo uses the earlier value", ignored[i].path, c.name)
	if file, line := c.s.currentLine(c.l); line > 0 {
		text = fmt.Sprintf("%s:%d: %s. If the undo needs the new value, call undo.call again", file, line, text)
	}
	recorder.Warn(text)
}

// trackClockReading remembers a time for the records of undos, or replaces it while an undo runs.
func (s *session) trackClockReading(seconds float64) float64 {
	const maxReadings = 100
	if s.undos.invocation != nil {
		return s.undos.invocation.replayClock(seconds)
	}
	if s.undos.preambleEndedBy == "" && len(s.undos.clockReadings) < maxReadings {
		s.undos.clockReadings = append(s.undos.clockReadings, seconds)
	}
	s.undos.lastReading = seconds
	return seconds
}
