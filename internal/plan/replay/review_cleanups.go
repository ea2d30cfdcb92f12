package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A Lua script can catch a failure and clean up: it mounts a disk, fails to copy a file, and unmounts the disk. A resume
// that retried only the copy would be wrong. This file finds such cleanups, and notes facts for resume.Decide:
//  1. If the failed step has cleaned up itself, it starts over as a whole. The user is asked about the commands before
//     the step, which may have prepared it.
//  2. Otherwise nothing shows which work belongs together. The user is asked about the cleanups, and about the earlier
//     changes on their machines.

// reviewCleanups applies these rules to one failed call. withoutFailures shows the calls that the script would make without
// the failure.
func (r *reviewer) reviewCleanups(failure *pastCall, withoutFailures *dryRun) {
	earlier := lists.Filter(r.recordedCalls, func(c *pastCall) bool { return c.position < failure.position && r.isSuccessfulChange(c) })
	cleanups := r.findCleanups(failure, earlier, withoutFailures)
	if len(cleanups) == 0 {
		return
	}
	perhapsReverted := lists.Filter(earlier, func(c *pastCall) bool { return r.sharesMachineWithAny(c, cleanups) })
	step := r.past.stepAround(failure.Scope) // "" outside steps
	inStep := func(c *pastCall) bool { return r.past.isInside(c.Scope, step) }
	stepHasCleanedUp := step != "" && slices.ContainsFunc(cleanups, inStep)
	if stepHasCleanedUp {
		// Rule 1: CleanedUp makes the step start over, and MayHavePrepared leads to a question.
		for _, c := range lists.Filter(r.recordedCalls, inStep) {
			c.facts.CleanedUp = true
		}
		for _, c := range perhapsReverted {
			if !inStep(c) && r.isNearFailure(c, failure) && r.describe(c).IsCommand {
				c.facts.MayHavePrepared = true
			}
		}
		return
	}
	// Rule 2: ChangesAfterFailure leads to a question.
	failure.facts.ChangesAfterFailure = true // for the commands that have succeeded within it
	for _, c := range slices.Concat(perhapsReverted, cleanups) {
		c.facts.ChangesAfterFailure = true
	}
}

// findCleanups returns the changes after a failure that may have reverted the earlier changes. There are two kinds:
//   - a change in or around the failed step, on a machine of the failed work (in the example, the mount and the copy);
//   - a change in an error handler, on the machine of any earlier change.
func (r *reviewer) findCleanups(failure *pastCall, earlier []*pastCall, withoutFailures *dryRun) (cleanups []*pastCall) {
	failedWork := append(lists.Filter(earlier, func(c *pastCall) bool { return r.isNearFailure(c, failure) }), failure)
	for _, c := range lists.Filter(r.callsAfter(failure), r.isSuccessfulChange) {
		continuesFailedWork := r.isNearFailure(c, failure) && r.sharesMachineWithAny(c, failedWork)
		unusedOnSuccess := !withoutFailures.failed() && !withoutFailures.reaches(c)
		// In an edited script, the call may be unused only because the edit has removed it.
		isInErrorHandler := unusedOnSuccess && !r.cfg.Edited
		if continuesFailedWork || (isInErrorHandler && r.sharesMachineWithAny(c, earlier)) {
			cleanups = append(cleanups, c)
		}
	}
	return cleanups
}

// isNearFailure reports whether a call is in the failed step, or in the code around that step. Any other step has
// declared its work as separate.
func (r *reviewer) isNearFailure(c, failure *pastCall) bool {
	return r.past.isInStepOf(c.Scope, failure.Scope) || r.past.isInStepOf(failure.Scope, c.Scope)
}

// isSuccessfulChange reports whether the journal shows a change as finished, and the review has not blamed it for an error.
func (r *reviewer) isSuccessfulChange(c *pastCall) bool {
	return r.isFinishedChange(c) && c.facts.Finished
}
