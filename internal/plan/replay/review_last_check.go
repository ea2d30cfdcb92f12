package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// If a Lua script has raised an error itself, a resume must retry the calls whose results the script rejected. When the
// experiments of findCorrectedResults cannot identify those calls, this file guesses. Among the calls of the scope (the step or
// parallel item) that has raised the error, it takes the first of these:
//  1. the reads that directly preceded the error;
//  2. none, if something else explains the error;
//  3. the last likely check: a bad exit status, output that the script has looked at, or a read after a change;
//  4. the last possible check: an empty output, as in assert(result.stdout ~= ""), or a command with check = false.

// findLastCheck returns the calls that probably caused an error. position is the error's index in the journal's entries,
// and knownFailures are the calls that are retried anyway.
func (r *reviewer) findLastCheck(position int, knownFailures []*pastCall) []*pastCall {
	raised := r.past.entries[position]
	inScope := func(c *pastCall) bool { return r.past.isInside(c.Scope, raised.Scope) }
	calls := lists.Filter(r.recordedCalls, inScope)
	// An error is written at once, but reads only with the next change. So "read, error" appears as "error, read".
	lastReads := lists.Filter(calls, func(c *pastCall) bool { return c.Kind == Read && c.position > position })
	if len(lastReads) > 0 {
		return lastReads
	}
	if len(calls) == 0 || slices.ContainsFunc(knownFailures, inScope) || r.recordExplainsError(position, calls) {
		return nil
	}
	if isScriptBug := raised.Value == runtimeError; isScriptBug { // such as indexing nil, in contrast to assert
		if fixedByEdit := r.cfg.Edited && !r.predictedResume.hitScriptBug; fixedByEdit {
			return nil
		}
		calls = calls[len(calls)-1:] // a script may clean up before it gives up, but a bug ends it at once
	}
	for i, c := range slices.Backward(calls) {
		if r.isLikelyCheck(c) {
			return r.partsOfCheck(calls[:i], c)
		}
	}
	for i, c := range slices.Backward(calls) {
		if r.isPossibleCheck(c) {
			return r.partsOfCheck(calls[:i], c)
		}
	}
	return nil
}

// recordExplainsError reports whether the error at a position needs no guess. calls are those of its scope.
func (r *reviewer) recordExplainsError(position int, calls []*pastCall) bool {
	raised := r.past.entries[position]
	followsReadOrFailure := raised.Kind == ExplainedError
	followsInnerError := slices.ContainsFunc(r.past.errorPositions, func(other int) bool {
		return other < position && r.past.isInside(r.past.entries[other].Scope, raised.Scope)
	})
	neverEnded := func(c *pastCall) bool { return c.Kind == ChangeBegun && r.past.isSinceLastReview(c) }
	return followsReadOrFailure || followsInnerError || slices.ContainsFunc(calls, neverEnded)
}

// isLikelyCheck reports whether a call has told the script something about the effect of its work.
func (r *reviewer) isLikelyCheck(c *pastCall) bool {
	d := r.describe(c)
	if c.Kind == Read {
		return c.Value == TimedOut || r.past.followsChange(c)
	}
	removedByEdit := r.cfg.Edited && !r.isStillMade(c) // the user has probably corrected the very call that went wrong
	hadBadStatus := d.ResultIfSuccess != ""
	outputWasRead := d.HasOutput && r.outputUsed[c.address()]
	return c.Kind == ChangeDone && (removedByEdit || hadBadStatus || outputWasRead)
}

// isPossibleCheck reports whether the script has looked at a command's output, even an empty one, or has run the command
// with check = false, presumably to judge the result itself.
func (r *reviewer) isPossibleCheck(c *pastCall) bool {
	return c.Kind == ChangeDone && (r.outputUsed[c.address()] || r.describe(c).Unchecked)
}

// partsOfCheck returns last with the other calls of the same check. For a read, these are the reads directly before
// it. For a command, they are its runs on other machines that had the same result.
func (r *reviewer) partsOfCheck(earlier []*pastCall, last *pastCall) []*pastCall {
	parts := []*pastCall{last}
	if r.wasEditedOrRemoved(last) && slices.ContainsFunc(earlier, r.wasEditedOrRemoved) {
		return nil // several calls were edited, and any of them may be the cause, so reviewEdits asks the user
	}
	if last.Kind == ChangeDone {
		result := r.describe(last).FirstAnswer.Value
		same := func(c *pastCall) bool {
			return slices.Contains(earlier, c) && r.describe(c).FirstAnswer.Value == result
		}
		return append(parts, lists.Filter(r.sameCommandElsewhere(last), same)...)
	}
	for _, c := range slices.Backward(earlier) {
		if c.Kind != Read {
			break
		}
		parts = append(parts, c)
	}
	return parts
}
