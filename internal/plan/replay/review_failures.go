package replay

import "github.com/pxrun/pxrun/internal/base/lists"

// Before a Lua runbook is resumed, this file decides which of its recorded calls count as failed, and are retried:
//  1. the calls whose task has failed;
//  2. the calls whose result made the script raise an error, as in assert(result.exit == 0). They are found by dry runs,
//     which execute the script without changes and with better results substituted;
//  3. for an error that is still unexplained, the last call before it that looks like a check.
//
// If the script has cleaned up after a failure, as by unmounting a disk, more work must be repeated. A cleanup shows in a
// comparison with a dry run in which nothing fails. Failures that an earlier resume has reviewed are ignored.

// reviewFailures marks the calls to retry, and then looks for work that the script has cleaned up after them.
func (r *reviewer) reviewFailures() {
	failed := lists.Filter(r.recordedCalls, func(c *pastCall) bool { return c.Kind == TaskFailed && r.past.isSinceLastReview(c) })
	substitutes := r.findPassingSubstitutes()
	for _, e := range substitutes {
		failed = append(failed, r.past.calls[e.address()])
	}
	for _, position := range r.past.errorPositions { // where the journal has an error that the script raised
		failed = append(failed, r.findLastCheck(position, failed)...)
	}
	withoutFailures := r.dryRunWithSubstitutes(substitutes) // must precede decideRetry, which would discard the substitutes
	for _, c := range failed {
		r.factsOf(c).Finished = false
		r.decideRetry(c)
	}
	for _, c := range failed { // a second loop, so that no failed call is taken for a cleanup
		r.reviewCleanups(c, withoutFailures)
	}
	r.updatePrediction()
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
