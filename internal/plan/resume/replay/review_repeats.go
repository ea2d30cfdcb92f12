package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// When a Lua runbook is resumed, the plan must announce each finished change that may run again, because the change could
// overwrite a person's repair. Most such changes are found by a dry run of the script, r.predictedResume. But the dry run has to
// guess the output of commands. Suppose that a script does this:
//
//	run a command; if it prints "old", convert the data
//
// If the command runs again, the dry run may miss the conversion, although the real run repeats it. This file finds such
// changes from the journal alone. A finished change runs again, if the script reaches it, in two cases:
//
//  1. Its result, or that of an earlier change in its scope, is lost. A scope is a part of the script, such as a step.
//  2. Its record has been invalidated, for example by the decision to start over.

// markUnpredictedRepeats sets repeatsIfReached on those of these changes that the dry run has not repeated itself.
func (r reviewListing) markUnpredictedRepeats() {
	// r.past is the journal as it is now. This is the journal as it will be, once the decisions of this resume are added.
	afterDecisions := readPast(slices.Concat(r.cfg.Past, entriesIn(r.decisions)))

	var scopesWithLostResult []string
	for _, c := range r.recordedCalls {
		if !afterDecisions.isRepeatableChange(c) {
			continue
		}
		if r.isResultLost(c) {
			scopesWithLostResult = lists.AppendNew(scopesWithLostResult, c.Scope)
		}
		followsLostResult := slices.ContainsFunc(scopesWithLostResult, func(outer string) bool { return r.past.restartsWith(c.Scope, outer) })
		if !r.predictedResume.executesAgain(c) {
			c.repeatsIfReached = followsLostResult || afterDecisions.calls[c.address()].invalidated
		}
	}
}

// isRepeatableChange is true for a finished change, with two exceptions. A file is not written again if the user has chosen to
// keep its present content, and a completed step repeats none of its calls.
func (p *past) isRepeatableChange(c *pastCall) bool {
	return c.Kind == ChangeDone && !c.keepsFile && !p.staysInCompletedStep(c.Scope)
}

// staysInCompletedStep reports whether a step around the scope is completed, and has not been reopened.
func (p *past) staysInCompletedStep(scope string) bool {
	return slices.ContainsFunc(p.stepsAround(scope), func(step string) bool {
		_, completed := p.completedAt[step]
		return completed && !p.reopened[step]
	})
}

// skippedCalls says for each recorded call whether the plan shows it as skipped. The real run uses this to recognize a repeat
// that the plan has not announced.
func (r reviewListing) skippedCalls() map[address]bool {
	skipped := map[address]bool{}
	for _, c := range r.recordedCalls {
		skipped[c.address()] = r.shownDecision(c).Action == resume.Skip
	}
	return skipped
}
