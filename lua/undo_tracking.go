package lua

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// An undo function is a Lua function that a script registers with undo.call to revert a change. It may run later in
// another process, so an undoCapture records its variables. Some later assignments must reach the undo too, such as
// additions to a list of stopped guests. This file moves them along, before each call that accesses the outside world:
//
//	script's variables --applyAssignments--> slots --refreshRecord--> record --saveUndoRecords--> journal
//
// A slot is the undo's copy of one variable or table field. applyAssignments (undo_assignments.go) decides which assignments
// are copied and which are "ignored", and then calls refreshRecord.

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
	// superseded says that the function was registered again, as by undo.call("start", {id = id}) in a loop.
	superseded bool
	// final says that this happened after a change, and with the same arguments. No assignment reaches the record any more.
	final bool
	// outdated says that the slots differ from the record, and unsaved that the record differs from the journal.
	outdated, unsaved bool
	// recordedLookups says how many of the script's lookups in the site, such as var("x"), the record has.
	recordedLookups int
}

// startTracking begins to track the variables of a new registration. In `id = 101; undo.call("start")`, the assignment is
// for this registration, so it is not copied to earlier ones of the same function.
func (s *session) startTracking(c *undoCapture) {
	s.undos.tracked = slices.DeleteFunc(s.undos.tracked, func(old *undoCapture) bool { return old.id == c.id })
	for _, old := range s.undos.tracked {
		if old.name != c.name {
			continue
		}
		old.superseded = true
		old.final = old.final || (old.call == c.call && old.changeMade)
		old.freezeSupersededSlots()
	}
	s.undos.tracked = append(s.undos.tracked, c)
}

// noteAssignments updates all tracked undos before each call that accesses the outside world. It also runs before
// replayed calls, so that a resume produces the same records. beforeChange is false before a read-only call.
func (s *session) noteAssignments(l *lua.LState, beforeChange bool) error {
	beforeRead := !beforeChange
	recorder, ok := s.environment().Undos.(undoRecorder)
	if !ok {
		return nil
	}
	for _, c := range s.undos.tracked {
		if c.final || !c.registered {
			continue
		}
		ignored, err := c.applyAssignments(l, beforeRead)
		if err != nil {
			return err
		}
		if beforeRead { // ignored assignments matter only once something must be reverted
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

// finishTracking completes the records when the script has ended. After a failure it warns of values that they do not have.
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

// refreshRecord encodes the variables and the lookups again if they have changed.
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

// refuseAmbiguity fails if an ignored assignment may be meant for the undo, as in `limit = 5; undo.call("restore"); limit = 9`.
// If a host was changed before the last assignment, there is no doubt: 5 is the value to restore.
func (c *undoCapture) refuseAmbiguity(ignored []*slot) error {
	if c.superseded { // the new values belong to the newer registration
		return nil
	}
	for _, entry := range ignored {
		holdsValueToRestore := c.changeMade && !entry.tracked
		if !holdsValueToRestore {
			return fmt.Errorf("%s has changed since undo.call(%q), and it is not clear which value the undo needs: "+
				"call undo.call after the assignment, or use another variable", entry.path, c.name)
		}
	}
	return nil
}

// warnOfIgnoredAssignments reports the first slot that is not reported yet.
func (c *undoCapture) warnOfIgnoredAssignments(recorder undoRecorder, ignored []*slot) {
	i := slices.IndexFunc(ignored, func(entry *slot) bool { return !entry.warned })
	if i < 0 || c.superseded || c.session.preview != nil {
		return
	}
	for _, entry := range ignored {
		entry.warned = true
	}
	text := fmt.Sprintf("the script has changed %s since it registered the undo %q, but the undo uses the earlier value", ignored[i].path, c.name)
	if file, line := c.session.currentLine(c.thread); line > 0 {
		text = fmt.Sprintf("%s:%d: %s. If the undo needs the new value, call undo.call again", file, line, text)
	}
	recorder.Warn(text)
}
