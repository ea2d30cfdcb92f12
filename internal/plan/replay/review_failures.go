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
	failed := lists.Filter(r.calls, func(c *pastCall) bool { return c.Kind == Failure && r.past.isUnreviewed(c) })
	var passingResults []Entry // substitutes with which the script gets past its error
	scriptRaisedError := len(r.past.errorPositions) > 0
	if scriptRaisedError && r.current.failed() {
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
	// The order matters: a Retry would discard the substitutes, and reviewChangesAfter must know all failed calls.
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
	// A related call is in the failed step, or in the code around it. Any other step has declared its work as separate.
	isRelated := func(c *pastCall) bool { return inStep(c) || r.past.isInStepOf(failure.Scope, c.Scope) }
	earlier := lists.Filter(r.calls, func(c *pastCall) bool { return c.position < failure.position && isDone(c) })
	involved := append(lists.Filter(earlier, isRelated), failure)
	cleanups := lists.Filter(r.callsAfter(failure), func(c *pastCall) bool {
		if !isDone(c) {
			return false
		}
		if isRelated(c) && r.touchesAny(c, involved) {
			return true
		}
		// A change that a successful script does not make belongs to an error handler, unless an edit has removed it.
		onlyAfterFailure := !succeeding.failed() && succeeding.reached[c.address()] == nil
		return onlyAfterFailure && !r.cfg.Edited && r.touchesAny(c, earlier)
	})
	if len(cleanups) == 0 {
		return
	}
	perhapsReverted := lists.Filter(earlier, func(c *pastCall) bool { return r.touchesAny(c, cleanups) })
	stepHasCleanedUp := step != "" && slices.ContainsFunc(cleanups, inStep)
	if !stepHasCleanedUp { // no step shows which work belongs together, so the user is asked
		for _, c := range slices.Concat(perhapsReverted, cleanups) {
			r.factsOf(c).ChangesAfterFailure = true
		}
		return
	}
	for _, c := range lists.Filter(r.calls, inStep) { // the step starts over as a whole
		r.factsOf(c).CleanedUp = true
	}
	for _, c := range perhapsReverted { // it may also need a command that came before it, such as a mount
		if !inStep(c) && isRelated(c) && r.described[c.address()].Command {
			r.factsOf(c).MayHavePrepared = true
		}
	}
}

// touchesAny reports whether c may work on the same machine as one of the others.
func (r *reviewer) touchesAny(c *pastCall, others []*pastCall) bool {
	return slices.ContainsFunc(others, func(other *pastCall) bool { return r.shareMachine(c, other) })
}

// reviewAlwaysUndos asks about the commands outside steps that an `always` undo may or may not have reverted. The first
// change after the undo's registration belongs to the undo. A later command may be a preparation too, or a backup.
func (r *reviewer) reviewAlwaysUndos() {
	if r.afterCrash {
		return // the commands are repeated without a question
	}
	before := len(r.decided)
	for _, c := range r.calls {
		perhapsUndone := c.Kind == Change && c.undone && !c.surelyUndone
		isCommandOutsideSteps := r.described[c.address()].Command && r.past.stepAround(c.Scope) == ""
		if !perhapsUndone || !isCommandOutsideSteps || !r.factsOf(c).Finished {
			continue
		}
		r.factsOf(c).MayHavePrepared = true
		if r.actionFor(c) == resume.StartOver {
			c.redone = true // the undo has reopened the call already
			continue
		}
		// The command stays finished. A copy of its entry, recorded after the undo, makes its result valid again.
		again := c.Entry
		again.Value, again.File = r.log.valueOf(c.Entry), ""
		r.decided = append(r.decided, pendingEntry{Entry: again, private: c.File != ""})
		c.mustRepeat = false
	}
	if len(r.decided) > before {
		r.current = r.dryRunWith()
	}
}
