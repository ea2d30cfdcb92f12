package lua

import (
	"fmt"
	"slices"
)

// An undo function does not see an assignment that overwrites a value which it may have to restore:
//
//	limit = 5
//	undo.call("restore")   -- the function uses limit
//	limit = 9              -- ignored: the function still gets 5
//
// This file reports such ignored assignments. If the script has changed a host between the last two lines, 5 is clearly the
// value to restore, and a warning suffices. Otherwise the author may have meant either value, and the script fails.
//
// An undoCapture is one registration, and a slot is its copy of one variable or table field. A capture is superseded once the
// function is registered again. New values then belong to the newer registration, so nothing is reported.

// refuseAmbiguity fails if one of the ignored assignments may be meant for the undo.
func (c *undoCapture) refuseAmbiguity(ignored []*slot) error {
	if c.superseded {
		return nil
	}
	for _, entry := range ignored {
		// A tracked slot normally does receive assignments, so ignoring one is ambiguous even after a change.
		if !c.changeMade || entry.tracked {
			return fmt.Errorf("%s has changed since undo.call(%q), and it is not clear which value the undo needs: "+
				"call undo.call after the assignment, or use another variable", entry.path, c.name)
		}
	}
	return nil
}

// warnOfIgnoredAssignments gives one warning for all slots that have had none, and names the first. A plan gives no warning.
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
