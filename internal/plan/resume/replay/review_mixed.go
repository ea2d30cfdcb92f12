package replay

import (
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/textdiff"
)

// Before a Lua runbook is resumed, each read has up to three results ("answers"). The present one is mixed if it differs
// from the first both through the run's own changes and for other reasons:
//
//	first answer:          running, 2 cores
//	when the run stopped:  stopped, 2 cores   (the run has stopped the guest)
//	present answer:        stopped, 4 cores   (somebody has added cores)
//
// This file separates the two causes. It judges an answer with a dry run, which executes the script with that answer
// and makes no change, and compares the outcome with r.predictedResume, the dry run with the first answer.

// maxMixedAnswer is the size of the largest answer that is compared word by word.
const maxMixedAnswer = 2 << 20

// removeOwnChanges takes the run's own changes out of a present answer. In the example, that gives "running, 4 cores".
func (r answerReview) removeOwnChanges(c *pastCall) {
	present := r.presentAnswer(c)
	if !r.hasChangedDuringRun(c) || present.Failed || len(present.Value) > maxMixedAnswer {
		return
	}
	constructed := textdiff.Revert(r.firstAnswer(c), r.answerAtStop(c), present.Value)
	if constructed == present.Value || !json.Valid([]byte(constructed)) { // answers are JSON, which a textual revert can break
		return
	}
	if r.isSafeConstruction(c, constructed, present.Value) {
		present.Value = constructed
		r.adjustedAnswers[c.address()] = present // presentAnswer returns this from now on
	}
}

// isSafeConstruction reports whether an answer that no host has given may be used. It must not make the script fail, and
// each change that follows from it must also follow from a real answer: the first or the present one.
func (r answerReview) isSafeConstruction(c *pastCall, constructed, present string) bool {
	dry := r.dryRunWithAnswer(c, constructed)
	if r.introducesError(dry) {
		return false
	}
	realChanges := slices.Concat(r.predictedResume.plannedChanges(), r.dryRunWithAnswer(c, present).plannedChanges())
	digests := lists.Map(realChanges, address.digest) // a digest stands for a function and its arguments
	for _, change := range dry.plannedChanges() {
		if !slices.Contains(digests, change.digest()) {
			return false
		}
	}
	return true
}

// actsLikeFirstAnswer reports whether the script behaves with the present answer as it did with the first answer, and
// differently with the answer at the stop. In the example, that would be so if somebody had started the guest again, and
// the script ignored the number of cores. The caller then treats the present answer as equal to the first.
func (r answerReview) actsLikeFirstAnswer(c *pastCall) bool {
	if !r.hasChangedDuringRun(c) {
		return false
	}
	atStop := r.dryRunWithAnswer(c, r.answerAtStop(c))
	findsWorkDone := !atStop.failed() && len(atStop.calls) < len(r.predictedResume.calls) // the script makes fewer calls
	if !findsWorkDone {
		return false
	}
	now := r.dryRunWithAnswer(c, r.presentAnswer(c).Value)
	return !now.failed() && len(now.calls) == len(r.predictedResume.calls) && r.plansIdenticalChanges(now)
}
