package replay

import (
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a Lua script runs a command, and then stops at assert(result.exit == 0). The journal shows a finished command.
// If a resume replayed the command's result, the assertion would fail again, so the command must be retried.
//
// This file finds the calls to retry. It uses dry runs, which execute the script without making changes. A substitute is a
// made-up journal Entry that gives one call another result in a dry run, such as the exit status 0.

// reviewFailures marks the failed calls for a retry. If the script has cleaned up after a failure, for example by unmounting a
// disk, it also marks the work that the cleanup may have reverted.
func (r *reviewer) reviewFailures() {
	failed, substitutes := r.findFailedCalls()

	// This dry run comes first, because it needs the recorded results that decideRetry discards.
	withoutFailures := r.dryRunWithSubstitutes(substitutes)
	for _, c := range failed {
		c.facts.Finished = false
		r.decideRetry(c)
	}
	// All failed calls are marked by now, so none of them can be mistaken for a cleanup.
	for _, c := range failed {
		r.reviewCleanups(c, withoutFailures)
	}
	for _, position := range r.past.errorPositions {
		r.reviewFailedCheck(r.past.entries[position])
	}
	r.updatePrediction()
}

// reviewFailedCheck repeats the changes of the step that has raised an error, if the user has chosen to start over.
func (r *reviewer) reviewFailedCheck(raised Entry) {
	step := r.past.stepAround(raised.Scope)
	if r.choice != resume.ChoiceStartOver || step == "" || raised.Value == scriptBug {
		return
	}
	for _, c := range r.recordedCalls {
		if r.past.isInside(c.Scope, step) && r.isFinishedChange(c) {
			c.facts.CheckFailed = true
		}
	}
}

// findFailedCalls returns three kinds of calls, and the substitutes for those of the second kind.
func (r *reviewer) findFailedCalls() (failed []*pastCall, substitutes []Entry) {
	// 1. The call's task has failed, and no earlier resume has dealt with that failure.
	failed = lists.Filter(r.recordedCalls, func(c *pastCall) bool { return c.Kind == TaskFailed && r.past.isSinceLastReview(c) })

	// 2. The script has rejected the call's result, as in the example.
	substitutes = r.findPassingSubstitutes()
	for _, substitute := range substitutes {
		failed = append(failed, r.past.calls[substitute.address()])
	}

	// 3. The call is the last check before an error that the script has raised. findLastCheck receives the failures so far,
	// so that it does not guess at an error which they already explain.
	for _, indexInJournal := range r.past.errorPositions {
		failed = append(failed, r.findLastCheck(indexInJournal, failed)...)
	}
	return failed, substitutes
}

// findPassingSubstitutes returns the results with which the script gets past an error that it has raised itself.
func (r *reviewer) findPassingSubstitutes() []Entry {
	raisedError, wouldFailAgain := len(r.past.errorPositions) > 0, r.predictedResume.failed()
	if !raisedError || !wouldFailAgain {
		return nil
	}
	if substitutes := r.findCorrectedResults(); len(substitutes) > 0 { // tries good exit statuses and fresh reads
		return substitutes
	}
	return r.borrowGoodOutputs() // tries the outputs of the same command on other machines
}
