package engine

import (
	"context"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/zclconf/go-cty/cty"
)

// A resume runs a finished read-only command (a read) again, to see whether somebody else has changed the host. The output of
// a read is its answer. Suppose that a read originally printed "v1", and a later command installed v2. When the run stopped,
// it repeated the read, and recorded "v2". The present answer is then one of these:
//
//  1. "v2", as at the stop. Nothing has changed.
//  2. "v1", the original. Somebody has reverted the command's work.
//  3. "v3". The answer has changed, which matters if a task would now act differently.
//
// In the last two cases, the user sees the old and the new value, and chooses between continuing and starting over.
// Throughout, pc is the read, evaluated for one host and item. An answer that was not stored is cty.NilVal.

// compareAnswers tells the three cases apart, for a read that succeeds now. The result has the facts and the values for the
// question to the user. It is the zero value in case 1.
func (w *pastWork) compareAnswers(ctx context.Context, pc pastCall, original cty.Value, now checkResult) externalChange {
	// The read may have failed at the stop, as `grep v1 FILE` would. Such a failure counts as an answer.
	failedAtStop := w.stateAtStop(pc.node, pc.work()) == progress.Altered
	if !pc.node.outputsUsed() {
		return w.comparePassOrFail(pc, failedAtStop)
	}
	atStop := w.answerAtStop(pc)
	isKnownAtStop := failedAtStop || atStop.Digest != "" // A killed run has recorded nothing.
	present := w.book.answerDigest(pc.node, now.outputs)

	if present == atStop.Digest || w.differsInDetailOnly(ctx, pc, original, atStop.outputs(), now.outputs) {
		return externalChange{}
	}
	if original != cty.NilVal && present == w.book.answerDigest(pc.node, original) {
		// Case 2. If the stop recorded no answer, it may never have been "v2", so nothing counts as reverted.
		found := externalChange{oldValue: w.showAnswer(pc, atStop.outputs()), newValue: w.showAnswer(pc, now.outputs)}
		found.WorkReverted = isKnownAtStop && w.hasCommandAfter(pc)
		return found
	}
	return w.judgeChangedAnswer(ctx, pc, original, now.outputs, isKnownAtStop)
}

// comparePassOrFail handles a read whose output no task uses. If it passed originally, failed at the stop and passes again now,
// that is case 2.
func (w *pastWork) comparePassOrFail(pc pastCall, failedAtStop bool) externalChange {
	found := externalChange{oldValue: "did not pass when the run stopped", newValue: "passes"}
	found.WorkReverted = failedAtStop && w.hasCommandAfter(pc)
	return found
}

// differsInDetailOnly extends case 1 to two differences that do not affect the tasks which use the read:
//   - The read is volatile, like the time of day, and still leads to the same decisions.
//   - The run itself has changed the answer, and only a detail has changed since. For example, the read printed "stopped"
//     originally, "running, pid 7" at the stop, and "running, pid 9" now.
func (w *pastWork) differsInDetailOnly(ctx context.Context, pc pastCall, original, atStop, present cty.Value) bool {
	isVolatile := pc.footprint().Volatile
	if original == cty.NilVal { // The effects cannot be compared.
		return isVolatile
	}
	if isVolatile && w.haveSameEffect(ctx, pc, original, present) {
		return true
	}
	changedDuringRun := atStop != cty.NilVal && !w.haveSameEffect(ctx, pc, original, atStop)
	return changedDuringRun && w.haveSameEffect(ctx, pc, atStop, present)
}

// judgeChangedAnswer handles case 3. The read is normally repeated, so that later tasks get the present answer.
//
// The exception is a saved value. Suppose that a run reads a limit of 100 in order to restore it later, lowers the limit to 10,
// and is killed. The present answer, 10, is the run's own work. Later tasks must still get 100, unless the user starts over.
func (w *pastWork) judgeChangedAnswer(ctx context.Context, pc pastCall, original, present cty.Value, isKnownAtStop bool) externalChange {
	results := w.resultsWithAnswers(pc.host, w.rememberAnswer(pc, present))
	matters := w.altersWork(ctx, pc, results)
	hasOriginal := original != cty.NilVal
	mayBeOwnWork := hasOriginal && !isKnownAtStop && w.mayHaveOverwritten(pc)
	isSavedValue := mayBeOwnWork && !w.answerFailsAssertion(ctx, pc, results) // The original must not hide a failing assertion.
	startsOver := matters && w.userStartsOverAtRead(pc)

	found := externalChange{keepsOld: isSavedValue, repeatsRead: !isSavedValue || startsOver, oldLost: !hasOriginal}
	found.AnswerChanged = matters
	found.oldValue = w.showAnswer(pc, original)
	found.newValue = w.showAnswer(pc, present)
	return found
}

// userStartsOverAtRead reports whether this resume was told to start over when in doubt. That does not apply to a read for
// which the user has already chosen to continue.
func (w *pastWork) userStartsOverAtRead(pc pastCall) bool {
	return w.engine.cfg.OnDoubt == resume.ChoiceStartOver && w.choiceAboutCall(pc).Action != resume.Skip
}

// mayHaveOverwritten reports whether a later change of the run, on the same machine or on the whole cluster, may have altered
// the answer of a read.
func (w *pastWork) mayHaveOverwritten(pc pastCall) bool {
	machine := pc.node.actsOn(w.book, pc.host).Name
	isLaterOnMachine := func(change *certainty.Change) bool {
		return change.Task > pc.node.index && (change.Host == machine || w.book.nodes[change.Task].isClusterWide())
	}
	whatItReads := pc.node.readerOf(machine, pc.footprint())
	return w.possibleChanges.Affecting(whatItReads, isLaterOnMachine) != nil
}

// answerFailsAssertion reports whether an assertion that uses the read fails with the changed answers found so far.
func (w *pastWork) answerFailsAssertion(ctx context.Context, pc pastCall, results map[string]TaskResult) bool {
	for _, dependent := range w.book.usersOf(pc.node) {
		hosts := w.hostsOf(dependent, results)
		if !dependent.isAssertion() {
			continue
		}
		for _, host := range hosts {
			for _, assertion := range w.callsOf(dependent, host, results) {
				if w.checkNow(ctx, assertion).state == progress.Altered { // The assertion fails.
					return true
				}
			}
		}
	}
	return false
}

// hasCommandAfter reports whether the run has finished a command or restart after a read. Case 2 matters only then, because a
// plan cannot detect that such work was reverted.
func (w *pastWork) hasCommandAfter(pc pastCall) bool {
	return w.hasChangeAfter(pc, func(later *node) bool { return later.usesGeneralModule() && later.hasImperativeModule() })
}

// hasChangeAfter reports whether a task after the read has made a change on a host that depends on the read's answer. Only
// the tasks for which counts is true are considered.
func (w *pastWork) hasChangeAfter(read pastCall, counts func(*node) bool) bool {
	for _, later := range w.book.nodes[read.node.index+1:] {
		if !counts(later) {
			continue
		}
		for _, host := range w.recordedHosts[later.task.Path] {
			if read.suppliesAnswerTo(host) && len(w.progressOf(later, host).Made) > 0 {
				return true
			}
		}
	}
	return false
}
