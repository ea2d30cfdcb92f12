package replay

import "github.com/pxrun/pxrun/internal/plan/resume"

// A Lua script can register an `always` undo, which runs after a success as well as after a failure. Take "register
// unmount, mount, run a command". The undo has surely reverted the mount. The command may be another preparation, which a
// resume must repeat, or a backup, which it must not. Unless a step groups the command, only the user can tell.
//
// readPast has marked all these calls for repetition. This file asks, and takes the mark back unless the user starts over.

// reviewAlwaysUndos puts the commands in doubt that an `always` undo may or may not have reverted.
func (r *reviewer) reviewAlwaysUndos() {
	if r.untouchedSinceCrash {
		return // the commands are repeated without a question
	}
	decisionsBefore := len(r.decisions)
	for _, c := range r.recordedCalls {
		perhapsUndone := c.Kind == ChangeDone && c.undone && !c.surelyUndone
		isCommandOutsideSteps := r.describe(c).IsCommand && r.past.stepAround(c.Scope) == ""
		if !perhapsUndone || !isCommandOutsideSteps || !r.factsOf(c).Finished {
			continue
		}
		r.factsOf(c).MayHavePrepared = true // with this fact, actionFor returns the user's choice
		if r.actionFor(c) == resume.StartOver {
			c.startsOver = true // the existing mark is enough, so the journal needs no entry
		} else {
			r.restoreResult(c)
		}
	}
	if len(r.decisions) > decisionsBefore {
		r.updatePrediction()
	}
}

// restoreResult makes a call count as finished again, by recording a copy of its entry after the undo.
func (r *reviewer) restoreResult(c *pastCall) {
	storedOnController := c.File != ""
	again := c.Entry
	again.Value, again.File = r.log.valueOf(c.Entry), ""
	r.decisions = append(r.decisions, pendingEntry{Entry: again, private: storedOnController})
	c.invalidated = false
}
