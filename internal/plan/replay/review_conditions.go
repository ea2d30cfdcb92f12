package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A resumed Lua script normally gets the recorded result of a read, because it may need the original value. That is wrong
// if the read is only a condition of work that the resume repeats. This file recognises two such conditions:
//   - a guard before the work: "if the user is missing, add it";
//   - a check after the work: "start the service, assert that it runs".
//
// It executes the script without changes (a dry run) on the read's present result, and compares that with r.predictedResume,
// the dry run on the recorded result. A guard finds its work done, and leaves it out. A check raises a new error,
// because the dry run has not really started the service.

// isConditionOfRepeatedWork reports whether a read is such a guard or check, and must therefore run again.
func (r *reviewer) isConditionOfRepeatedWork(c *pastCall) bool {
	repeatsWork := slices.ContainsFunc(r.predictedResume.plannedChanges(), r.wasMadeBefore)
	if c.Kind != Read || !repeatsWork {
		return false
	}
	dry := r.dryRunWithPresentAnswers(c)
	hasNewError := dry.failed() && (!r.predictedResume.failed() || dry.err.Error() != r.predictedResume.err.Error())
	if hasNewError {
		return r.checksRepeatedChange(c, dry)
	}
	return r.skipsOnlyRepeatedWork(dry)
}

func (r *reviewer) wasMadeBefore(at address) bool { return r.past.calls[at] != nil }

// checksRepeatedChange reports whether a dry run has failed because the read checks a change that is yet to be repeated.
func (r *reviewer) checksRepeatedChange(read *pastCall, dry *dryRun) bool {
	changes := dry.plannedChanges()      // those before the error
	failedOnPurpose := !dry.hitScriptBug // as by assert
	belongsToRepeatedWork := read.isMarkedForRepeat()
	if !belongsToRepeatedWork || !failedOnPurpose || len(changes) == 0 {
		return false
	}
	lastChange := r.past.calls[changes[len(changes)-1]] // nil if it is new, and not repeated
	return lastChange != nil && lastChange.position < read.position
}

// skipsOnlyRepeatedWork reports whether a dry run omits some of the predicted changes, and only ones that were made before.
func (r *reviewer) skipsOnlyRepeatedWork(dry *dryRun) bool {
	skipped := lists.Filter(r.callsMissedBy(dry), func(c *pastCall) bool { return c.Kind != Read })
	isUnfinished := func(c *pastCall) bool { return !r.factsOf(c).Finished }
	if len(skipped) > 1 && slices.ContainsFunc(skipped, isUnfinished) {
		return false // the condition guards several changes, and would leave them half done
	}
	isNew := func(at address) bool { return !r.wasMadeBefore(at) }
	predicted, reduced := r.predictedResume.plannedChanges(), dry.plannedChanges()
	return len(reduced) < len(predicted) && slices.Equal(lists.Filter(predicted, isNew), lists.Filter(reduced, isNew))
}
