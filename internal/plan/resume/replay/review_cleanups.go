package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A Lua script mounts a disk, fails to copy a file, catches that failure, and unmounts the disk. The unmount is a "cleanup": it has
// reverted the mount, so a resume must not retry only the copy. findCleanups guesses the cleanups, and reviewCleanups applies one rule:
//  1. A cleanup is inside the Lua step(name, fn) that has failed. All calls of that step start over. The user is asked about earlier
//     commands in the code around the step, because the mount may be there.
//  2. Otherwise nothing shows which calls belong together. The user is asked about both the mount and the unmount.

// cleanupReview finds the work that the script may have reverted after a failure.
type cleanupReview struct{ *reviewer }

// reviewCleanups notes the facts for resume.Decide that follow from one failed call. withoutFailures is a dry run, an execution of
// the script that changes nothing, in which that call succeeds.
func (r cleanupReview) reviewCleanups(failure *pastCall, withoutFailures *dryRun) {
	earlier := lists.Filter(r.recordedCalls, func(c *pastCall) bool { return c.position < failure.position && r.isSuccessfulChange(c) })
	cleanups := r.findCleanups(failure, earlier, withoutFailures)
	if len(cleanups) == 0 {
		return
	}
	// A cleanup does not say what it reverts, so any earlier change on its machine may be the mount.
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
	failure.facts.ChangesAfterFailure = true // A failed task() call may contain successful commands, which inherit this fact.
	for _, c := range slices.Concat(perhapsReverted, cleanups) {
		c.facts.ChangesAfterFailure = true
	}
}

// findCleanups returns the successful changes after a failure that show either of two signs:
//   - continuesFailedWork: it is near the failure, on the machine of the failed call or of an earlier change that is near too;
//   - isInErrorHandler: the script makes it only because of the failure. It may then be on the machine of any earlier change.
func (r cleanupReview) findCleanups(failure *pastCall, earlier []*pastCall, withoutFailures *dryRun) (cleanups []*pastCall) {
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

// isNearFailure is false only if the two calls are in separate Lua steps, neither of which contains the other. With such
// steps, the script has declared their work as independent.
func (r cleanupReview) isNearFailure(c, failure *pastCall) bool {
	return r.past.isInStepOf(c.Scope, failure.Scope) || r.past.isInStepOf(failure.Scope, c.Scope)
}

// isSuccessfulChange reports whether the journal shows a change as finished, and the review has not blamed it for an error.
func (r cleanupReview) isSuccessfulChange(c *pastCall) bool {
	return r.isFinishedChange(c) && c.facts.Finished
}
