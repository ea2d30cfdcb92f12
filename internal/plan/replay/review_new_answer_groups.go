package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A Lua script has read "1.0" from a file, and has failed later. When it is resumed, the file says "1.1". These are the
// read's first answer and its present answer. This file finds out whether the difference matters.
//
// It compares two dry runs, which execute the script without making changes: r.predictedResume with the first answer, and
// dry with the present one. The first rule that applies decides:
//  1. The script now passes a check that would have stopped it. Somebody has made a repair, so the answer is harmless.
//  2. The script has other work left to do, or an error may hide that. The answer is a doubt, and the user must choose.
//  3. The script makes exactly the same changes, and has not overwritten the value itself. The answer is harmless.
//  4. Otherwise the read keeps its first answer. For example, the only difference is that a finished "install 1.0" would
//     now be "install 1.1".

// newAnswers groups the reads whose answers have changed. A read in none of the lists keeps its first answer.
type newAnswers struct {
	harmless    []*pastCall // get the present answer without a question
	doubts      []*pastCall // need a choice
	savedValues []*pastCall // the doubts that keep their first answer if the user chooses to continue
}

// classifyNewAnswers applies the rules to each read whose answer has changed.
func (r *reviewer) classifyNewAnswers(changed []*pastCall) (answers newAnswers) {
	for _, c := range changed {
		dry := r.dryRunWithPresentAnswers(c)
		overwritten := r.mayHaveChangedDuringRun(c)
		failsHalfway := dry.failed() && len(dry.plannedChanges()) > 0
		errorMayHideWork := overwritten && failsHalfway // the rest of the script might restore the value
		switch {
		case r.unblocksResume(dry): // rule 1
			answers.harmless = append(answers.harmless, c)
		case r.altersUnfinishedWork(dry) || errorMayHideWork: // rule 2
			r.addDoubtfulAnswer(&answers, c, dry)
		case !overwritten && r.plansIdenticalChanges(dry): // rule 3
			answers.harmless = append(answers.harmless, c)
		}
	}
	if len(answers.doubts) == 0 && r.altersUnfinishedWork(r.dryRunWithPresentAnswers(changed...)) {
		return newAnswers{doubts: changed} // the answers only matter together, as in "if a and b"
	}
	return answers
}

// mayHaveChangedDuringRun reports whether the run itself may have changed the value after reading it. A run repeats its
// reads when it stops. If it still got the first answer then, the change is somebody else's.
func (r *reviewer) mayHaveChangedDuringRun(c *pastCall) bool {
	return r.answerAtStop(c) != r.firstAnswer(c) && len(r.laterChangesAffecting(c)) > 0
}

// unblocksResume reports whether a dry run gets past a check that would stop the resume before its first change.
func (r *reviewer) unblocksResume(dry *dryRun) bool {
	return dry.getsFurther(r.predictedResume) && len(r.predictedResume.plannedChanges()) == 0
}

// altersUnfinishedWork reports whether only one of the two dry runs fails, or their unfinished changes differ.
func (r *reviewer) altersUnfinishedWork(dry *dryRun) bool {
	if r.unblocksResume(dry) {
		return false
	}
	finishedWithOtherArguments := r.findReplacements(dry)
	unfinished := lists.Filter(dry.plannedChanges(), func(at address) bool { return finishedWithOtherArguments[at] == nil })
	return dry.failed() != r.predictedResume.failed() || !slices.Equal(unfinished, r.predictedResume.plannedChanges())
}

// addDoubtfulAnswer adds a read to the doubts, and notes the details for the question to the user.
func (r *reviewer) addDoubtfulAnswer(answers *newAnswers, c *pastCall, dry *dryRun) {
	answers.doubts = append(answers.doubts, c)
	c.omissionNote = r.describeOmitted(dry)
	if r.mayNeedFirstAnswer(c, dry) {
		answers.savedValues = append(answers.savedValues, c)
		c.keepsFirstAnswer = true
	}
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
