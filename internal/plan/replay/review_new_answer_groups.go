package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A Lua script has read "1.0" from a file, and has failed later. When it is resumed, the file says "1.1". These are the
// read's first answer and its present answer. This file finds out whether the difference matters.
//
// The script may have changed the value itself, as in "read a limit, lower it, do some work, restore the limit". The last
// of these calls needs the first answer.
//
// Two dry runs, which execute the script without making changes, are compared: r.predictedResume has the first answer, and
// dry has the present one. The first rule that applies decides:
//
//  1. With the first answer, the script fails before it makes any change, but dry gets further, for example after a repair.
//     The read is harmless, which means that it gets the present answer.
//  2. The dry runs differ in their unfinished work. Or the script may have changed the value, and dry fails halfway, so
//     it cannot show whether a later call restores the value. The read is a doubt, and the user must choose.
//  3. Both plan identical changes, and the script cannot have changed the value. The read is harmless.
//  4. Otherwise the read keeps its first answer, for example if only a finished "install 1.0" would differ.

// classifyNewAnswers applies the rules above to the reads whose answers have changed.
func (r *reviewer) classifyNewAnswers(changed []*pastCall) (harmless, doubts []*pastCall) {
	for _, c := range changed {
		dry := r.dryRunWithPresentAnswers(c)
		mayBeOwnChange := r.mayHaveChangedDuringRun(c)
		failsHalfway := dry.failed() && len(dry.plannedChanges()) > 0
		errorMayHideRestore := mayBeOwnChange && failsHalfway
		switch {
		case r.unblocksResume(dry): // rule 1
			harmless = append(harmless, c)
		case r.altersUnfinishedWork(dry) || errorMayHideRestore: // rule 2
			doubts = append(doubts, c)
			c.omissionNote = r.describeOmitted(dry)
			c.keepsFirstAnswer = r.mayNeedFirstAnswer(c, dry)
		case !mayBeOwnChange && r.plansIdenticalChanges(dry): // rule 3
			harmless = append(harmless, c)
		default: // rule 4
		}
	}
	if len(doubts) == 0 && r.altersUnfinishedWork(r.dryRunWithPresentAnswers(changed...)) {
		return nil, changed // the answers only matter together, as in "if a and b"
	}
	return harmless, doubts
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

// describeOmitted names the remaining work that a dry run with a new answer leaves out, or returns "".
func (r *reviewer) describeOmitted(dry *dryRun) string {
	omitted := lists.Filter(r.predictedResume.plannedChanges(), func(at address) bool { return dry.reached[at] == nil })
	if dry.failed() || len(dry.plannedChanges()) >= len(r.predictedResume.plannedChanges()) {
		return "" // the missing calls come after the error, or merely have other arguments
	}
	names := lists.Map(omitted, func(at address) string { return r.descriptions[at].Label })
	return " (with the new answer, the script omits " + humanize.Few(names, 3) + ")"
}
