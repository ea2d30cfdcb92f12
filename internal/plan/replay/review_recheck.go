package replay

import "slices"

// To notice what has changed on the hosts, pxrun checks the recorded calls of a Lua runbook again: when the run stops,
// and before it is resumed. A read is repeated, and a change is only planned. This file selects those calls:
//  1. Normally every finished call is checked. Of the equal reads in a polling loop, only the last one is.
//  2. Directly after a crash nobody has intervened, so only the calls that matter to repeated work are checked.

// selectCallsToRecheck fills r.needsAnswer.
func (r *reviewer) selectCallsToRecheck() {
	// A change whose result is lost runs again, and so does the work after it.
	firstLostChange := slices.IndexFunc(r.recordedCalls, func(c *pastCall) bool { return c.Kind == ChangeDone && r.isResultLost(c) })
	stretches := map[string]*readStretch{} // by scope; the loop goes backwards, so each has what follows c
	for i, c := range slices.Backward(r.recordedCalls) {
		if c.Kind != Read || stretches[c.Scope] == nil {
			stretches[c.Scope] = &readStretch{interrupted: c.Kind == ChangeBegun, digests: map[string]bool{}}
		}
		stretch, digest := stretches[c.Scope], c.address().digest()
		isEarlierPoll := !r.isResultLost(c) && stretch.digests[digest] && r.past.isPolledAgain(c)
		stretch.digests[digest] = true
		if !c.isFinished() || isEarlierPoll {
			continue
		}
		followsLostChange := firstLostChange >= 0 && i >= firstLostChange
		isRepeatedWork := (c.Kind == ChangeDone || c.isSleep()) && (c.invalidated || followsLostChange)
		mayGuideRepeatedWork := c.Kind == Read && (c.invalidated || stretch.interrupted || r.isResultLost(c))
		if !r.untouchedSinceCrash || isRepeatedWork || mayGuideRepeatedWork {
			r.needsAnswer[c.address()] = true
		}
	}
}

// readStretch is a series of reads in one scope, such as a step, with the call that ends the series.
type readStretch struct {
	interrupted bool            // that call is a change which began but never ended
	digests     map[string]bool // identify the function and arguments of each call
}

// isResultLost reports whether the call's result was secret, or is stored on another controller.
func (r *reviewer) isResultLost(c *pastCall) bool { return r.log.valueOf(c.Entry) == "" }
