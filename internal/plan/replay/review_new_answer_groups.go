package replay

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file decides whether a new result ("answer") of a read matters to the resume of a Lua script. A dry run executes
// the script with the new answer, without making changes. It is compared with r.predictedResume, the dry run with the first
// answer. The first rule that applies decides:
//  1. The script now passes a check that would have stopped it before any change. The answer is a repair, and harmless.
//  2. The remaining changes differ, or an error may hide that they do. The answer is a doubt.
//  3. The remaining changes are exactly the same, and the run has not overwritten the data. The answer is harmless.
//  4. Otherwise the read keeps its first answer.
//
// The new answer is the present one. A third answer, read when the run stopped, shows what the run itself has changed.
// A saved value is one that the script reads, overwrites, and restores later.

// newAnswers groups the reads whose answers have changed. A read in none of the lists keeps its first answer.
type newAnswers struct {
	harmless    []*pastCall // get the present answer without a question
	doubts      []*pastCall // need a choice
	savedValues []*pastCall // the doubts that keep their first answer if the user chooses to continue
}

// classifyNewAnswers tries each new answer in a dry run. For a doubt, it also notes the details of the question.
func (r *reviewer) classifyNewAnswers(changed []*pastCall) (answers newAnswers) {
	for _, c := range changed {
		dry := r.dryRunWithPresentAnswers(c)
		mayBeOverwritten := r.answerAtStop(c) != r.firstAnswer(c) && len(r.laterChangesAffecting(c)) > 0
		// A dry run that fails halfway hides the rest of the script, which might restore the overwritten value.
		failsHalfway := dry.failed() && len(dry.plannedChanges()) > 0
		switch {
		case r.passesCheck(dry):
			answers.harmless = append(answers.harmless, c)
		case r.altersWork(dry) || (mayBeOverwritten && failsHalfway):
			answers.doubts = append(answers.doubts, c)
			r.omissionNotes[c] = r.describeOmitted(dry)
			if r.mayBeSavedValue(c, dry) {
				answers.savedValues = append(answers.savedValues, c)
				c.keepsFirstAnswer = true
			}
		case !mayBeOverwritten && r.leavesSameWork(dry):
			answers.harmless = append(answers.harmless, c)
		}
	}
	if len(answers.doubts) == 0 && r.altersWork(r.dryRunWithPresentAnswers(changed...)) {
		return newAnswers{doubts: changed} // the answers only matter together, as in "if a and b"
	}
	return answers
}

// passesCheck reports whether a dry run gets past a check that would stop the resume before its first change.
func (r *reviewer) passesCheck(dry *dryRun) bool {
	return dry.getsFurther(r.predictedResume) && len(r.predictedResume.plannedChanges()) == 0
}

// altersWork reports whether a dry run ends differently than r.predictedResume, or has other changes left to make. Unlike
// leavesSameWork, it ignores finished changes that merely get other arguments.
func (r *reviewer) altersWork(dry *dryRun) bool {
	if r.passesCheck(dry) {
		return false
	}
	replaced := r.replacedIn(dry)
	remaining := lists.Filter(dry.plannedChanges(), func(at address) bool { return replaced[at] == nil })
	return dry.failed() != r.predictedResume.failed() || !slices.Equal(remaining, r.predictedResume.plannedChanges())
}

// mayBeSavedValue reports whether the run may still need a first answer that cannot be read again. The run may have
// overwritten the value, or used it in a command, like a date in a name. dry is the dry run with the present answer.
func (r *reviewer) mayBeSavedValue(c *pastCall, dry *dryRun) bool {
	if dry.failed() {
		return false // the script rejects the present answer, which the first one must not hide
	}
	if r.hasAdjustedAnswer(c) {
		return false // the answer already allows for the run's own changes
	}
	if !r.hasAnswerAtStop(c) { // nothing shows who has changed the value, so any later change may have
		return r.sharesMachineWithAny(c, r.laterChangesAffecting(c))
	}
	// replacedIn has the finished changes that would get other arguments from the present answer.
	isCommand := func(at address) bool { return r.descriptions[at].IsCommand }
	return r.alsoShowsOwnChanges(c) && slices.ContainsFunc(slices.Collect(maps.Keys(r.replacedIn(dry))), isCommand)
}

// describeOmitted names the remaining work that a dry run with a new answer leaves out, or returns "".
func (r *reviewer) describeOmitted(dry *dryRun) string {
	omitted := lists.Filter(r.predictedResume.plannedChanges(), func(at address) bool { return dry.reached[at] == nil })
	if dry.failed() || len(dry.plannedChanges()) >= len(r.predictedResume.plannedChanges()) {
		return "" // the missing calls come after the error, or merely have other arguments
	}
	names := lists.Map(omitted, func(at address) string { return r.descriptions[at].Label })
	return " (with the new answer, the script omits " + humanize.Few(names, 3) + ")"
}
