package replay

import "slices"

// A Lua runbook writes a file and later fails. Before it is resumed, somebody may delete that file. To notice such things,
// pxrun checks the recorded calls again, both when the run stops and before it is resumed: it repeats each read, and plans
// each change without making it. This file selects the calls to check.

// selectCallsToRecheck adds the calls to check to r.needsPresentAnswer. These are normally all finished calls. Of a polling
// loop, only the last round is checked, because only its result is expected to be still true.
//
// If the run has crashed and nobody has intervened since, every difference is the run's own work. It is then enough to check
// the work that the resume repeats, and the reads on which that work may depend.
func (r *reviewer) selectCallsToRecheck() {
	ahead := lookAheadOfReads(r.recordedCalls)
	changeWasLost := false
	for i, c := range r.recordedCalls {
		isLost := r.isResultLost(c)
		if c.Kind == ChangeDone && isLost {
			changeWasLost = true
		}
		isEarlyPollingRound := !isLost && ahead[i].findsSameCall && r.past.isPolledAgain(c)
		if !c.isFinished() || isEarlyPollingRound {
			continue
		}
		if r.untouchedSinceCrash && !concernsRepeatedWork(c, ahead[i], isLost, changeWasLost) {
			continue
		}
		r.needsPresentAnswer[c.address()] = true
	}
}

// concernsRepeatedWork reports whether a call is work that runs again, or a read on which such work may depend. isLost is
// about the call's own result, and changeWasLost about the result of any change up to this call.
func concernsRepeatedWork(c *pastCall, ahead readLookahead, isLost, changeWasLost bool) bool {
	// A call is invalidated if its record no longer counts, for example because an undo has reverted it. Such work runs again.
	// So does a change whose result is lost, and all work after that change.
	isWork := c.Kind == ChangeDone || c.isSleep()
	if isWork && (c.invalidated || changeWasLost) {
		return true
	}
	// A read before an interrupted change may be its condition, as in "if the user is missing, add it".
	return c.Kind == Read && (c.invalidated || isLost || ahead.findsInterruptedChange)
}

// isResultLost reports whether the call's result was secret, or is stored on another controller.
func (r *reviewer) isResultLost(c *pastCall) bool { return r.log.valueOf(c.Entry) == "" }

// readLookahead describes the calls that follow a read in its scope (such as a step), up to the first that is not a read.
// In "read A, read B, read A, interrupted change", the first read finds the same call, and all three find the change.
type readLookahead struct {
	findsSameCall          bool // with the same function and arguments, and so the same digest
	findsInterruptedChange bool
}

// lookAheadOfReads returns the lookahead of each read, at the read's index.
func lookAheadOfReads(calls []*pastCall) []readLookahead {
	type following struct {
		digests         map[string]bool
		endsInterrupted bool
	}
	byScope := map[string]following{}
	ahead := make([]readLookahead, len(calls))
	for i, c := range slices.Backward(calls) {
		next, found := byScope[c.Scope]
		if c.Kind != Read || !found { // Earlier reads look no further than this call.
			next = following{digests: map[string]bool{}, endsInterrupted: c.Kind == ChangeBegun}
			byScope[c.Scope] = next
		}
		digest := c.address().digest()
		ahead[i] = readLookahead{findsSameCall: next.digests[digest], findsInterruptedChange: next.endsInterrupted}
		next.digests[digest] = true
	}
	return ahead
}
