package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file finds the calls that failed in the last attempt, and the changes that the script made afterwards. If the
// script raised an error itself, dry runs with substituted results show which results caused the error.

func (r *reviewer) reviewFailures() {
	failed := lists.Filter(r.calls, func(c *pastCall) bool { return c.Kind == Failure && c.position > r.past.settledAt })
	var passing []Entry
	if len(r.past.errorPositions) > 0 && r.current.failed() {
		if passing = r.findCauses(); len(passing) == 0 {
			passing = r.findBadOutputs()
		}
	}
	for _, e := range passing {
		failed = append(failed, r.past.calls[address{e.Scope, e.Key}])
	}
	for _, position := range r.past.errorPositions {
		failed = append(failed, r.findLastCheck(position, failed)...)
	}
	succeeding := r.dryRunWithResults(passing)
	for _, c := range failed {
		r.factsOf(c).Finished = false
		r.addDecisions(c.decision(Retry, ""))
	}
	for _, c := range failed {
		r.reviewChangesAfter(c, succeeding)
	}
	r.current = r.dryRunWith()
}

// dryRunWithResults performs a dry run with substituted results, which also apply inside completed steps.
func (r *reviewer) dryRunWithResults(results []Entry) *dryRun {
	if len(results) == 0 {
		return r.current
	}
	steps := lists.Map(results, func(e Entry) Entry { return Entry{Kind: Reopened, Scope: e.Scope} })
	return r.dryRunWith(append(steps, results...)...)
}

// findCauses returns the substituted results that the script needs to get past its error. Their calls are the causes
// of the error.
func (r *reviewer) findCauses() (causes []Entry) {
	suspects := r.findSuspects()
	best := r.dryRunWithResults(suspects)
	for i, e := range suspects {
		without := r.dryRunWithResults(slices.Delete(slices.Clone(suspects), i, i+1))
		isCommand := r.past.calls[address{e.Scope, e.Key}].Kind == Change
		otherError := best.failed() && without.failed() && best.err.Error() != without.err.Error()
		if best.getsFurther(without) || (isCommand && otherError) {
			causes = append(causes, e)
		}
	}
	return causes
}

// findSuspects returns a substitute for each result that may have caused the error: a success for a bad exit status or
// an expired wait, and the present answer for a read whose answer has changed.
func (r *reviewer) findSuspects() (suspects []Entry) {
	for _, c := range r.calls {
		d, now := r.described[c.address()], r.presentAnswer(c)
		var other Entry
		switch {
		case !r.current.replays(c):
			continue
		case c.Kind == Change && d.AsSuccess != "":
			other = c.decision(Revised, d.AsSuccess)
		case c.Value == TimedOut:
			other = c.decision(Retry, "")
		case c.Kind == Read && r.hasNewAnswer(c):
			other = c.decision(Revised, now.Value)
		default:
			continue
		}
		if !r.stopsAt(c, r.dryRunWithResults([]Entry{other})) {
			suspects = append(suspects, other)
		}
	}
	return suspects
}

// stopsAt reports whether a dry run fails directly after a call that the real run got past.
func (r *reviewer) stopsAt(c *pastCall, t *dryRun) bool {
	if !t.failed() || t.getsFurther(r.current) || t.err.Error() == r.current.err.Error() {
		return false
	}
	later := lists.Filter(r.callsAfter(c), r.isFinishedChange)
	return len(later) > 0 && !slices.ContainsFunc(later, t.replays)
}

// findBadOutputs handles one command that ran on several machines. If the output of one machine lets the script pass,
// the other outputs have failed its check.
func (r *reviewer) findBadOutputs() []Entry {
	tried := map[[2]string]bool{}
	for _, c := range r.calls {
		good := r.described[c.address()]
		id := [2]string{good.Work, good.First.Value}
		if !r.outputUsed[c.address()] || tried[id] {
			continue
		}
		tried[id] = true
		var results []Entry
		for _, peer := range r.peersOf(c) {
			if r.described[peer.address()].First.Value != good.First.Value {
				results = append(results, peer.decision(Revised, good.First.Value))
			}
		}
		if best := r.dryRunWithResults(results); best.getsFurther(r.current) {
			return lists.Filter(results, func(e Entry) bool {
				others := lists.Filter(results, func(o Entry) bool { return o.Scope != e.Scope || o.Key != e.Key })
				return best.getsFurther(r.dryRunWithResults(others))
			})
		}
	}
	return nil
}

// peersOf lists the runs of the same command on other machines, if the script has used their output.
func (r *reviewer) peersOf(c *pastCall) []*pastCall {
	d := r.described[c.address()]
	return lists.Filter(r.calls, func(peer *pastCall) bool {
		other := r.described[peer.address()]
		return r.outputUsed[peer.address()] && other.Work == d.Work && other.Machine != d.Machine
	})
}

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
	unfinished := func(c *pastCall) bool { return c.Kind == Begun && c.position > r.past.settledAt }
	innerError := slices.ContainsFunc(r.past.errorPositions, func(other int) bool {
		return other < position && r.past.isInside(r.past.entries[other].Scope, raised.Scope)
	})
	explained := innerError || slices.ContainsFunc(known, isInside) || slices.ContainsFunc(calls, unfinished)
	if raised.Kind == Recheck || explained || len(calls) == 0 {
		return nil
	}
	if raised.Value == runtimeError { // a script does not clean up before an unintended error
		if r.cfg.Edited && !r.current.crashed {
			return nil
		}
		calls = calls[len(calls)-1:]
	}
	for _, isCheck := range []func(*pastCall) bool{r.hasFinding, r.mayBeSilentCheck} {
		for i, c := range slices.Backward(calls) {
			if isCheck(c) {
				return r.partsOfCheck(calls[:i], c)
			}
		}
	}
	return nil
}

// hasFinding reports whether a call has told the script something about the effect of its work.
func (r *reviewer) hasFinding(c *pastCall) bool {
	d, known := r.described[c.address()]
	if c.Kind == Read {
		return c.Value == TimedOut || r.past.followsChange(c)
	}
	removed := !known && r.cfg.Edited // also if an undo has run since
	return c.Kind == Change && (removed || d.AsSuccess != "" || (d.HasOutput && r.outputUsed[c.address()]))
}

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

// reviewChangesAfter handles the changes that followed a failure, which may have cleaned up earlier work. succeeding
// is a dry run without the failure.
func (r *reviewer) reviewChangesAfter(failure *pastCall, succeeding *dryRun) {
	step := r.past.stepAround(failure.Scope)
	inStep := func(c *pastCall) bool { return r.past.isInside(c.Scope, step) }
	isDone := func(c *pastCall) bool { return r.isFinishedChange(c) && r.factsOf(c).Finished }
	// Any other step has declared its work as separate.
	isRelated := func(c *pastCall) bool { return inStep(c) || r.past.isInside(failure.Scope, r.past.stepAround(c.Scope)) }
	earlier := lists.Filter(r.calls, func(c *pastCall) bool { return c.position < failure.position && isDone(c) })
	involved := append(lists.Filter(earlier, isRelated), failure)
	later := lists.Filter(r.callsAfter(failure), func(c *pastCall) bool {
		onlyAfterFailure := !succeeding.failed() && succeeding.reached[c.address()] == nil
		mayRevert := onlyAfterFailure && !r.cfg.Edited && r.touchesAny(c, earlier)
		return isDone(c) && (mayRevert || (isRelated(c) && r.touchesAny(c, involved)))
	})
	if len(later) == 0 {
		return
	}
	if step != "" && slices.ContainsFunc(later, inStep) {
		for _, c := range lists.Filter(r.calls, inStep) {
			r.factsOf(c).CleanedUp = true
		}
		for _, c := range earlier {
			if !inStep(c) && isRelated(c) && r.described[c.address()].Command && r.touchesAny(c, later) {
				r.factsOf(c).MayHavePrepared = true
			}
		}
		return
	}
	earlier = lists.Filter(earlier, func(c *pastCall) bool { return r.touchesAny(c, later) })
	for _, c := range slices.Concat(earlier, later) {
		r.factsOf(c).ChangesAfterFailure = true
	}
}

func (r *reviewer) touchesAny(c *pastCall, others []*pastCall) bool {
	return slices.ContainsFunc(others, func(other *pastCall) bool { return r.shareMachine(c, other) })
}

// reviewAlwaysUndos asks about the commands outside steps that an `always` undo may or may not have reverted. The first
// change after the undo's registration belongs to the undo. A later command may be a preparation too, or a backup.
func (r *reviewer) reviewAlwaysUndos() {
	before := len(r.decided)
	for _, c := range r.calls {
		unclear := c.Kind == Change && c.undone && !c.surelyUndone && r.past.stepAround(c.Scope) == ""
		if r.afterCrash || !unclear || !r.described[c.address()].Command || !r.factsOf(c).Finished {
			continue
		}
		r.factsOf(c).MayHavePrepared = true
		if r.actionFor(c) == resume.StartOver {
			c.redone = true // the undo has reopened the call already
			continue
		}
		again := c.Entry
		again.Value, again.File = r.log.valueOf(c.Entry), ""
		r.decided = append(r.decided, pendingEntry{Entry: again, private: c.File != ""})
		c.mustRepeat = false
	}
	if len(r.decided) > before {
		r.current = r.dryRunWith()
	}
}
