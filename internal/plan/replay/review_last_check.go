package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A Lua script may fail although all its calls have succeeded:
//
//	local result = host:run("cat /run/app/state")
//	assert(result.stdout == "ready")
//
// A resume that reused the recorded result would fail in the same way, so it must run this command, the check, again. But
// the journal does not say which result the script has rejected. This file guesses that from the calls in the error's
// scope, which is the step or parallel item that has raised it.

// findLastCheck returns the calls that probably caused an error. position is the error's index in the journal's entries,
// and knownFailures are the calls that are retried anyway.
func (r *reviewer) findLastCheck(position int, knownFailures []*pastCall) []*pastCall {
	raised := r.past.entries[position]
	inScope := func(c *pastCall) bool { return r.past.isInside(c.Scope, raised.Scope) }
	calls := lists.Filter(r.recordedCalls, inScope)
	if reads := readsJustBeforeError(position, calls); len(reads) > 0 {
		return reads
	}
	if len(calls) == 0 || slices.ContainsFunc(knownFailures, inScope) || r.recordExplainsError(position, calls) {
		return nil // there is nothing to guess
	}
	if raised.Value == scriptBug {
		return r.guessCauseOfScriptBug(calls)
	}
	return r.guessCheck(calls)
}

// readsJustBeforeError returns the reads that led up to the error. They stand after it in the journal, because an error is
// written at once, while reads are buffered.
func readsJustBeforeError(position int, calls []*pastCall) []*pastCall {
	return lists.Filter(calls, func(c *pastCall) bool { return c.Kind == Read && c.position > position })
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

// guessCauseOfScriptBug handles an error that the script did not intend, such as indexing nil. Such an error ends the script
// at once, so only the last call is a candidate.
func (r *reviewer) guessCauseOfScriptBug(calls []*pastCall) []*pastCall {
	if fixedByEdit := r.cfg.Edited && !r.predictedResume.hitScriptBug; fixedByEdit {
		return nil
	}
	return r.guessCheck(calls[len(calls)-1:])
}

// guessCheck picks the last likely check, or else the last possible one. That need not be the last call, because a script
// may clean up before it raises its error.
func (r *reviewer) guessCheck(calls []*pastCall) []*pastCall {
	for _, isCheck := range []func(*pastCall) bool{r.isLikelyCheck, r.isPossibleCheck} {
		for i, c := range slices.Backward(calls) {
			if isCheck(c) {
				return r.callsToRetryFor(c, calls[:i])
			}
		}
	}
	return nil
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

// callsToRetryFor returns check, and the earlier calls whose results the script has probably judged together with it.
func (r *reviewer) callsToRetryFor(check *pastCall, earlier []*pastCall) []*pastCall {
	if r.wasEditedOrRemoved(check) && slices.ContainsFunc(earlier, r.wasEditedOrRemoved) {
		return nil // several calls were edited, and any of them may be the cause, so reviewEdits asks the user
	}
	if check.Kind == ChangeDone {
		return append([]*pastCall{check}, r.sameResultElsewhere(check, earlier)...)
	}
	return append([]*pastCall{check}, trailingReads(earlier)...)
}

// sameResultElsewhere returns the earlier calls that ran the same command on other machines, with the same result.
func (r *reviewer) sameResultElsewhere(command *pastCall, earlier []*pastCall) []*pastCall {
	result := r.describe(command).FirstAnswer.Value
	return lists.Filter(r.sameCommandElsewhere(command), func(c *pastCall) bool {
		return slices.Contains(earlier, c) && r.describe(c).FirstAnswer.Value == result
	})
}

// trailingReads returns the reads at the end of calls, the last one first.
func trailingReads(calls []*pastCall) (reads []*pastCall) {
	for _, c := range slices.Backward(calls) {
		if c.Kind != Read {
			break
		}
		reads = append(reads, c)
	}
	return reads
}
