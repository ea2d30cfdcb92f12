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
// The undo may run after a crash, so the journal must have the new table before the shutdown begins. Each registration has an
// undoCapture, which holds a copy of the variables and its encoded form, the record. Before each call that leaves the script:
//  1. noteAssignments updates the copy, with applyAssignments (undo_assignments.go).
//  2. refreshRecord, which applyAssignments calls, encodes the copy again.
//  3. saveUndoRecords writes the record to the journal.
//
// Step 1 ignores an assignment that would overwrite a value which the undo may have to restore; see undo_ignored.go.

// undoRecorder has the additional methods of pxrun's own implementation of Undos.
type undoRecorder = undo.Recorder

// trackingState is the part of an undoCapture that these steps maintain.
type trackingState struct {
	id   string // the ID of the undo
	call string // identifies the function and the arguments of undo.call

	registered bool // the registration has been written to the journal
	changeMade bool // the script has made a change, such as the shutdown, since the registration
	superseded bool // the script has registered the same function again, for example in the next round of a loop
	final      bool // the copy gets no more updates

	outdated        bool // the copy has changed, so step 2 is due
	unsaved         bool // the record has changed, so step 3 is due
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

// supersedeBy keeps c from receiving the assignments that are meant for a newer registration of the same function, as in
// `id = 101; undo.call("start")`.
func (c *undoCapture) supersedeBy(newer *undoCapture) {
	c.superseded = true
	if c.call == newer.call && c.changeMade { // The change for c is made, and an identical undo.call takes over.
		c.final = true
	}
	c.freezeSupersededSlots()
}

// noteAssignments is step 1. beforeChange is false if the next call only reads. The step also precedes the calls that a
// resume only replays, so that the resume produces the same records.
func (s *session) noteAssignments(l *lua.LState, beforeChange bool) error {
	recorder, ok := s.environment().Undos.(undoRecorder)
	if !ok {
		return nil
	}
	for _, c := range s.undos.tracked {
		if c.final || !c.registered { // Another Lua thread may still be writing the registration.
			continue
		}
		ignored, err := c.applyAssignments(l, !beforeChange)
		if err == nil && beforeChange {
			err = c.prepareForChange(recorder, ignored)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// prepareForChange reports the ignored assignments, which matter only once there is something to revert, and sets changeMade.
func (c *undoCapture) prepareForChange(recorder undoRecorder, ignored []*slot) error {
	if err := c.refuseAmbiguity(ignored); err != nil {
		return err
	}
	c.warnOfIgnoredAssignments(recorder, ignored)
	if !c.changeMade {
		c.markFirstChange()
	}
	return nil
}

// refreshRecord is step 2. It encodes the variables and the lookups again if they have changed.
func (c *undoCapture) refreshRecord() error {
	if c.outdated || c.hasUnrecordedModule() { // require may have loaded another file since
		c.outdated = true
		if err := c.encodeVariables(); err != nil {
			return err
		}
		c.outdated, c.unsaved = false, true
	}
	if !c.superseded && c.recordedLookups != len(c.session.undos.lookups) {
		c.captureLookups()
		c.unsaved = true
	}
	return nil
}

// saveUndoRecords is step 3. Afterwards, the final captures are no longer tracked.
func (s *session) saveUndoRecords(*lua.LState) error {
	recorder, ok := s.activeUndoRecorder()
	if !ok {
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
	s.undos.tracked = slices.DeleteFunc(s.undos.tracked, func(c *undoCapture) bool { return c.final })
	return nil
}

// finishTracking takes the three steps a last time, when the script has ended. Errors are then only warnings.
func (s *session) finishTracking(failed bool) {
	recorder, ok := s.activeUndoRecorder()
	if !ok || len(s.undos.tracked) == 0 {
		return
	}
	// An interrupted script must also record what it has done. Encoding counts against the script's limits, so the
	// error that ended the script is set aside, and the next check of the limits is postponed.
	endingErr := s.meter.over
	s.meter.over = nil
	s.meter.next = s.meter.steps + maxUndoRecord // the step count at which the limits are checked next
	defer func() { s.meter.over = endingErr }()
	const beforeRead = false
	for _, c := range s.undos.tracked {
		if c.final {
			continue
		}
		if ignored, err := c.applyAssignments(s.state, beforeRead); err != nil {
			recorder.Warn(err.Error())
		} else if failed {
			c.warnOfIgnoredAssignments(recorder, ignored)
		}
	}
	if err := s.saveUndoRecords(s.state); err != nil {
		recorder.Warn(err.Error())
	}
}
