package lua

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// A script may go on assigning to the variables of an undo function after it has registered the function:
//
//	undo.call("start")    -- the function starts the guests in the table stopped
//	stopped[100] = true
//	guest:shutdown()
//
// The undo may run after a crash, so the journal must have the new table before the shutdown begins. Each registration therefore
// has an undoCapture, a copy of the variables. Three steps keep it current before each call that reads or changes a host:
//
//  1. applyAssignments copies the new values. It ignores an assignment that would overwrite a value which the undo may need.
//  2. refreshRecord encodes the copy. The result is the undo's record.
//  3. saveUndoRecords writes the record to the journal.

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
