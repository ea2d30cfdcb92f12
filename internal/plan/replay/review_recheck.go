package replay

import "slices"

// To notice what has changed on the hosts, pxrun checks the recorded calls of a Lua runbook again: when the run stops,
// and before it is resumed. A read is repeated, and a change is only planned. This file selects those calls:
//  1. Normally every finished call is checked. Of the equal reads in a polling loop, only the last one is.
//  2. Directly after a crash nobody has intervened, so only the calls that matter to repeated work are checked.

// selectCallsToRecheck fills r.needsAnswer.
func (r *reviewer) selectCallsToRecheck() {
	sequels := findSequels(r.recordedCalls)
	followsLostChange := false // such a change runs again with the work after it, as do calls that are invalidated
	for i, c := range r.recordedCalls {
		isLost := r.isResultLost(c)
		if c.Kind == ChangeDone && isLost {
			followsLostChange = true
		}
		// A poll needs both: an equal read follows before any change, and it follows directly or after a sleep.
		isEarlierPoll := !isLost && sequels[i].hasEqualCall && r.past.isPolledAgain(c)
		if !c.isFinished() || isEarlierPoll {
			continue
		}
		isRepeatedWork := (c.Kind == ChangeDone || c.isSleep()) && (c.invalidated || followsLostChange)
		// A read before an interrupted change may be its condition, as in "if the user is missing, add it".
		mayGuideRepeatedWork := c.Kind == Read && (c.invalidated || sequels[i].endsInterrupted || isLost)
		if !r.untouchedSinceCrash || isRepeatedWork || mayGuideRepeatedWork {
			r.needsAnswer[c.address()] = true
		}
	}
}

// sequel describes what follows a read in its scope, such as a step, up to the first call that is not a read.
type sequel struct {
	hasEqualCall    bool // one with the same function and arguments
	endsInterrupted bool // with a change that began but never ended
}

// findSequels returns the sequel of each read, at the read's index.
func findSequels(calls []*pastCall) []sequel {
	sequels := make([]sequel, len(calls))
	laterDigests, interrupted := map[string]map[string]bool{}, map[string]bool{} // by scope
	for i, c := range slices.Backward(calls) {
		if endsSequel := c.Kind != Read || laterDigests[c.Scope] == nil; endsSequel {
			laterDigests[c.Scope] = map[string]bool{}
			interrupted[c.Scope] = c.Kind == ChangeBegun
		}
		digest := c.address().digest()
		sequels[i] = sequel{hasEqualCall: laterDigests[c.Scope][digest], endsInterrupted: interrupted[c.Scope]}
		laterDigests[c.Scope][digest] = true
	}
	return sequels
}

// isResultLost reports whether the call's result was secret, or is stored on another controller.
func (r *reviewer) isResultLost(c *pastCall) bool { return r.log.valueOf(c.Entry) == "" }
