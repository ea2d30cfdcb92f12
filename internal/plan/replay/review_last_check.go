package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// If a Lua script has raised an error itself, a resume must retry the calls whose results the script rejected. When the
// experiments of findCauses cannot identify those calls, this file guesses: it takes the last recorded call that looks
// like a check, such as a read after a change, or a command whose output the script has used.
//
// A position is an index into the run's recorded entries, and a scope is the step or parallel item that has a call.

// findLastCheck returns the calls that probably caused the error at a position: those whose results the scope examined
// last. It returns nil if a known failure explains the error.
func (r *reviewer) findLastCheck(position int, known []*pastCall) []*pastCall {
	raised := r.past.entries[position]
	isInside := func(c *pastCall) bool { return r.past.isInside(c.Scope, raised.Scope) }
	calls := lists.Filter(r.calls, isInside)
	// The last reads of a failed step are written after its error, with the next change.
	if late := lists.Filter(calls, func(c *pastCall) bool { return c.Kind == Read && c.position > position }); len(late) > 0 {
		return late
	}
	if len(calls) == 0 || slices.ContainsFunc(known, isInside) || r.recordExplainsError(position, calls) {
		return nil
	}
	if raised.Value == runtimeError { // a script does not clean up before an unintended error
		if r.cfg.Edited && !r.current.crashed {
			return nil // the edit has fixed the script's bug
		}
		calls = calls[len(calls)-1:]
	}
	// A call with a visible finding is preferred, even to a later call without one.
	for _, isCheck := range []func(*pastCall) bool{r.hasFinding, r.mayBeSilentCheck} {
		for i, c := range slices.Backward(calls) {
			if isCheck(c) {
				return r.partsOfCheck(calls[:i], c)
			}
		}
	}
	return nil
}

// recordExplainsError reports whether the error at a position needs no guess. calls are those of its scope.
func (r *reviewer) recordExplainsError(position int, calls []*pastCall) bool {
	raised := r.past.entries[position]
	followsReadOrFailure := raised.Kind == Recheck
	followsInnerError := slices.ContainsFunc(r.past.errorPositions, func(other int) bool {
		return other < position && r.past.isInside(r.past.entries[other].Scope, raised.Scope)
	})
	neverEnded := func(c *pastCall) bool { return c.Kind == Begun && r.past.isUnreviewed(c) }
	return followsReadOrFailure || followsInnerError || slices.ContainsFunc(calls, neverEnded)
}

// hasFinding reports whether a call has told the script something about the effect of its work.
func (r *reviewer) hasFinding(c *pastCall) bool {
	d, known := r.described[c.address()]
	if c.Kind == Read {
		return c.Value == TimedOut || r.past.followsChange(c)
	}
	removedByEdit := !known && r.cfg.Edited // probably the user's correction; it counts even if an undo has run since
	hadBadStatus := d.AsSuccess != ""
	outputWasRead := d.HasOutput && r.outputUsed[c.address()]
	return c.Kind == Change && (removedByEdit || hadBadStatus || outputWasRead)
}

// mayBeSilentCheck reports whether the script may have judged a command although its result shows no problem.
func (r *reviewer) mayBeSilentCheck(c *pastCall) bool {
	return c.Kind == Change && (r.outputUsed[c.address()] || r.described[c.address()].Unchecked)
}

// partsOfCheck returns last with the other calls of the same check. For a read, these are the reads directly before
// it. For a command, they are its runs on other machines that had the same result.
func (r *reviewer) partsOfCheck(earlier []*pastCall, last *pastCall) []*pastCall {
	parts := []*pastCall{last}
	if r.wasRemoved(last) && slices.ContainsFunc(earlier, r.wasRemoved) {
		return nil // any of them may have failed, so reviewEdits asks
	}
	if last.Kind == Change {
		result := r.described[last.address()].First.Value
		same := func(c *pastCall) bool {
			return slices.Contains(earlier, c) && r.described[c.address()].First.Value == result
		}
		return append(parts, lists.Filter(r.peersOf(last), same)...)
	}
	for _, c := range slices.Backward(earlier) {
		if c.Kind != Read {
			break
		}
		parts = append(parts, c)
	}
	return parts
}
