package lua

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/undo"
)

// undo.call registers a function together with copies of the variables that it uses. The registration is an undoCapture, and
// each copy is a slot. A later assignment is ignored if it would overwrite a value that the function may have to restore:
//
//	limit = 5
//	undo.call("restore")   -- the function uses limit
//	limit = 9              -- ignored: the function still gets 5
//
// This file tells the script's author about ignored assignments, just before the script's next change to a host. That is an
// error if the author may have meant either value, and otherwise a warning.
//
// If the script has registered the function again, the new values belong to that newer registration. The older one is then
// superseded, and reports nothing.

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
