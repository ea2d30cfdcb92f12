package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Suppose that a Lua script says "if the user is missing, add it", and that a resume is about to repeat this work. A resumed
// script normally gets the recorded result of each read. Here that is "missing", so it would add a user who exists by now.
// A read that is only the condition of repeated work must therefore be repeated too.
//
// This file recognises such a read by comparing two dry runs, which execute the script without making its changes.
// In r.predictedResume, the read returns its recorded result. In the other dry run, it returns what the host says now.

// isConditionOfRepeatedWork reports whether c is a read that decides whether repeated work is needed, or that checks
// afterwards whether the work has succeeded.
func (r answerReview) isConditionOfRepeatedWork(c *pastCall) bool {
	repeatsWork := slices.ContainsFunc(r.predictedResume.plannedChanges(), r.wasMadeBefore)
	if c.Kind != Read || !repeatsWork {
		return false
	}
	withPresentResult := r.dryRunWithPresentAnswers(c)
	if r.failsUnlikePrediction(withPresentResult) {
		return r.checksRepeatedChange(c, withPresentResult)
	}
	return !r.leavesWorkHalfDone(withPresentResult) && r.skipsOnlyRepeatedWork(withPresentResult)
}

// wasMadeBefore reports whether the journal has a record of the call that at identifies.
func (r *reviewer) wasMadeBefore(at address) bool { return r.past.calls[at] != nil }

// failsUnlikePrediction reports whether dry has ended with an error that r.predictedResume does not have.
func (r answerReview) failsUnlikePrediction(dry *dryRun) bool {
	if !dry.failed() {
		return false
	}
	return !r.predictedResume.failed() || dry.err.Error() != r.predictedResume.err.Error()
}

// checksRepeatedChange recognises the read in "start the service, then assert that it runs". If the service is stopped now,
// the assertion fails in a dry run, because a dry run does not really start the service.
func (r answerReview) checksRepeatedChange(read *pastCall, failed *dryRun) bool {
	changesBeforeError := failed.plannedChanges()
	failedOnPurpose := !failed.hitScriptBug // as by assert
	belongsToRepeatedWork := read.isMarkedForRepeat()
	if !belongsToRepeatedWork || !failedOnPurpose || len(changesBeforeError) == 0 {
		return false
	}
	// The last change is the one that the read checks. The journal must show that the run has made it before the read.
	recorded := r.past.calls[changesBeforeError[len(changesBeforeError)-1]]
	return recorded != nil && recorded.position < read.position
}

// leavesWorkHalfDone reports whether dry skips several changes, of which one is unfinished. Take "if the user is missing, add
// it and set its password", where only the password has failed. If the read were repeated, the password would never be set.
func (r answerReview) leavesWorkHalfDone(dry *dryRun) bool {
	skipped := lists.Filter(r.callsMissedBy(dry), func(c *pastCall) bool { return c.Kind != Read })
	isUnfinished := func(c *pastCall) bool { return !c.facts.Finished }
	return len(skipped) > 1 && slices.ContainsFunc(skipped, isUnfinished)
}

// skipsOnlyRepeatedWork reports whether dry has fewer changes than r.predictedResume, but exactly the same new ones.
func (r answerReview) skipsOnlyRepeatedWork(dry *dryRun) bool {
	isNew := func(at address) bool { return !r.wasMadeBefore(at) }
	predicted, reduced := r.predictedResume.plannedChanges(), dry.plannedChanges()
	return len(reduced) < len(predicted) && slices.Equal(lists.Filter(predicted, isNew), lists.Filter(reduced, isNew))
}
