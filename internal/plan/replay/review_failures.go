package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Before a Lua runbook is resumed, this file decides which calls failed and must be retried, and what that means for
// the finished changes around them. A script can catch a failure and clean up: it mounts a disk, fails to copy a file,
// and unmounts the disk. Retrying only the copy would be wrong, so the step starts over, or the user is asked.
//
// The methods note facts for resume.Decide. A dry run executes the script with recorded or substituted results and
// changes nothing; r.current is the dry run with the decisions so far.

// reviewFailures marks the calls to retry: those whose task has failed, and those whose result made the script raise an
// error.
func (r *reviewer) reviewFailures() {
	failed := lists.Filter(r.calls, func(c *pastCall) bool { return c.Kind == Failure && c.position > r.past.settledAt })
	var passingResults []Entry
	if len(r.past.errorPositions) > 0 && r.current.failed() {
		if passingResults = r.findCauses(); len(passingResults) == 0 {
			passingResults = r.findBadOutputs()
		}
	}
	for _, e := range passingResults {
		failed = append(failed, r.past.calls[address{e.Scope, e.Key}])
	}
	for _, position := range r.past.errorPositions {
		failed = append(failed, r.findLastCheck(position, failed)...)
	}
	succeeding := r.dryRunWithResults(passingResults)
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
	if step != "" && slices.ContainsFunc(later, inStep) { // the step has cleaned up, so it starts over as a whole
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
