package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A Lua script can fail although none of its calls has failed, for example when it asserts that a command's exit status
// is 0. A resume that reused the recorded status would fail again, so it must find that command and retry it.
//
// This file finds such calls by experiment. A dry run executes the script without making changes, with some recorded
// results replaced by better ones. If it gets further than r.predictedResume, the dry run without the replacements, then those
// results have caused the error.

// findCorrectedResults returns the substituted results that the script needs to get past its error. Their calls are the causes
// of the error.
//
// It substitutes all suspects at once, and then leaves out one at a time to see whether that one makes a difference.
func (r *reviewer) findCorrectedResults() (needed []Entry) {
	suspects := r.candidateSubstitutes()
	withAll := r.dryRunWithSubstitutes(suspects)
	for i, e := range suspects {
		without := r.dryRunWithSubstitutes(slices.Delete(slices.Clone(suspects), i, i+1))
		// A command also counts if its success only leads to another error: the script has at least checked its status.
		isCommand := r.past.calls[e.address()].Kind == ChangeDone
		otherError := withAll.failed() && without.failed() && withAll.err.Error() != without.err.Error()
		if withAll.getsFurther(without) || (isCommand && otherError) {
			needed = append(needed, e)
		}
	}
	return needed
}

// candidateSubstitutes returns a substitute for each result that may have caused the error. A bad exit status becomes 0, and a
// read gets its present answer. The recorded timeout and failed attempts of a wait() are discarded, so that it starts again.
func (r *reviewer) candidateSubstitutes() (suspects []Entry) {
	for _, c := range r.recordedCalls {
		withStatusZero := r.describe(c).ResultIfSuccess
		hadBadStatus := c.Kind == ChangeDone && withStatusZero != ""
		var substitute Entry
		switch {
		case !r.predictedResume.reusesResultOf(c):
			continue // the resume does not use this recorded result
		case hadBadStatus:
			substitute = c.withAnswer(withStatusZero)
		case c.Value == TimedOut || r.describe(c).Label == waitLabel:
			substitute = c.amendment(Retry, "") // discards the result
		case c.Kind == Read && r.hasNewAnswer(c):
			substitute = c.withAnswer(r.presentAnswer(c).Value)
		default:
			continue
		}
		if !r.breaksScript(c, substitute) {
			suspects = append(suspects, substitute)
		}
	}
	return suspects
}

// breaksScript reports whether a substitute for the result of c makes the script fail at a point that the real run got
// past. For example, the script expects a command to fail, and raises an error if it succeeds.
func (r *reviewer) breaksScript(c *pastCall, substitute Entry) bool {
	dry := r.dryRunWithSubstitutes([]Entry{substitute})
	if !dry.failed() || dry.getsFurther(r.predictedResume) {
		return false // the substitute helps
	}
	if dry.err.Error() == r.predictedResume.err.Error() {
		return false // the script ends as it does without the substitute
	}
	laterChanges := lists.Filter(r.callsAfter(c), r.isFinishedChange)
	runWentOn := len(laterChanges) > 0
	dryRunGoesOn := slices.ContainsFunc(laterChanges, dry.reusesResultOf)
	return runWentOn && !dryRunGoesOn
}
