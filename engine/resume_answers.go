package engine

import (
	"context"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/zclconf/go-cty/cty"
)

// A resume runs a finished read-only command (a read) again, to see whether somebody else has changed the host. It compares the
// present output (answer) with the original one, and with the one that was recorded when the run stopped.
//
// Suppose that a read printed "v1", a later command installed v2, and so the read printed "v2" at the stop. Now it prints:
//
//  1. "v2", as at the stop. Nothing has changed.
//  2. "v1", the original. Somebody has reverted the command's work (WorkReverted).
//  3. "v3". The answer has changed, which counts if a task would act differently (AnswerChanged).
//
// A read can also fail, like `grep v1 FILE` after that installation. A failure at the stop counts as another answer.
//
// With WorkReverted or AnswerChanged, the user sees oldValue and newValue, and chooses between continuing and starting over.
// Throughout, pc is the read, evaluated for one host and item.

// compareAnswers applies the three rules to a read that passes now. original is cty.NilVal if it was not stored.
func (w *pastWork) compareAnswers(ctx context.Context, pc pastCall, original cty.Value, now checkResult) (found externalChange) {
	failedAtStop := w.stateAtStop(pc.node, pc.work()) == progress.Altered // For a read, Altered means that it fails.

	if !pc.node.outputsUsed() { // The answer is only "passes" or "fails", so only rule 2 can find a change.
		found.WorkReverted = failedAtStop && w.hasCommandAfter(pc)
		found.oldValue, found.newValue = "did not pass when the run stopped", "passes"
		return found
	}
	atStop := w.answerAtStop(pc)
	isKnownAtStop := failedAtStop || atStop.Digest != "" // A killed run has recorded nothing.
	present := w.book.answerDigest(pc.node, now.outputs)

	// Rule 1: unchanged.
	if present == atStop.Digest || w.differsInDetailOnly(ctx, pc, original, atStop.outputs(), now.outputs) {
		return found
	}
	// Rule 2: reverted.
	if original != cty.NilVal && present == w.book.answerDigest(pc.node, original) {
		found.WorkReverted = isKnownAtStop && w.hasCommandAfter(pc)
		found.oldValue, found.newValue = excerpts(w.showAnswer(pc, atStop.outputs()), w.showAnswer(pc, now.outputs))
		return found
	}
	// Rule 3: changed.
	return w.judgeChangedAnswer(ctx, pc, original, now.outputs, isKnownAtStop)
}

// differsInDetailOnly extends rule 1 to two differences that do not affect the tasks which use the read:
//   - The read is volatile, like the time of day, and still leads to the same decisions.
//   - The run itself has changed the answer, and the present one has the same effect as the one at the stop. For example,
//     the read printed "stopped" at first, "running, pid 7" at the stop, and "running, pid 9" now. Rule 3 compares only with
//     the original, so it would blame somebody else for "running".
func (w *pastWork) differsInDetailOnly(ctx context.Context, pc pastCall, original, atStop, present cty.Value) bool {
	isVolatile := footprintOf(pc.call.args).Volatile
	if original == cty.NilVal { // The effects cannot be compared.
		return isVolatile
	}
	if isVolatile && w.haveSameEffect(ctx, pc, original, present) {
		return true
	}
	changedDuringRun := atStop != cty.NilVal && !w.haveSameEffect(ctx, pc, original, atStop)
	return changedDuringRun && w.haveSameEffect(ctx, pc, atStop, present)
}

// judgeChangedAnswer decides whether a changed answer is worth a question, and which answer later tasks get.
//
// They normally get the present one. But suppose that a run has read a setting in order to restore it, has lowered it, and was
// then killed. The present answer is the run's own work, so later tasks keep the original, unless the user starts over.
func (w *pastWork) judgeChangedAnswer(ctx context.Context, pc pastCall, original, present cty.Value, isKnownAtStop bool) externalChange {
	matters := w.altersWork(ctx, pc, present)
	hasOriginal := original != cty.NilVal
	keepsOriginal := hasOriginal && !isKnownAtStop && w.mayBeSavedValue(ctx, pc, present)
	// An earlier choice to continue (Skip) takes precedence over the choice of this resume (OnDoubt).
	startsOver := matters && w.engine.cfg.OnDoubt == resume.ChoiceStartOver && w.choiceAboutCall(pc).Action != resume.Skip

	found := externalChange{
		keepsOld:    keepsOriginal,                // what the choice to continue would do
		repeatsRead: !keepsOriginal || startsOver, // what happens with the choice that the user has made
		oldLost:     !hasOriginal,
	}
	found.AnswerChanged = matters
	found.oldValue, found.newValue = excerpts(w.showAnswer(pc, original), w.showAnswer(pc, present))
	return found
}

// mayBeSavedValue reports whether a read may have saved a value that the run then overwrote. It is false if the present answer
// fails an assertion, because keeping the original would hide that failure.
func (w *pastWork) mayBeSavedValue(ctx context.Context, pc pastCall, present cty.Value) bool {
	return w.mayHaveOverwritten(pc) && !w.answerFailsAssertion(ctx, pc, present)
}

func (w *pastWork) answerFailsAssertion(ctx context.Context, pc pastCall, answer cty.Value) bool {
	results := w.resultsWithAnswer(pc, answer)
	for _, dependent := range w.book.usersOf(pc.node) {
		hosts, _, _ := w.engine.selectHosts(w.book, dependent, Scope{Results: results})
		if !dependent.isAssertion() {
			continue
		}
		for _, host := range hosts {
			for _, assertion := range w.callsOf(dependent, host, results) {
				if w.presentStateOf(ctx, assertion) == progress.Altered { // The assertion fails.
					return true
				}
			}
		}
	}
	return false
}

// mayHaveOverwritten reports whether a later change of the run, on the same machine or on the whole cluster, may have altered
// the answer of a read.
func (w *pastWork) mayHaveOverwritten(pc pastCall) bool {
	machine := pc.node.actsOn(w.book, pc.host).Name
	isLaterOnMachine := func(change *certainty.Change) bool {
		isClusterWide := w.book.nodes[change.Task].whole()
		return change.Task > pc.node.index && (change.Host == machine || isClusterWide)
	}
	whatItReads := pc.node.readerOf(machine, footprintOf(pc.call.args))
	return w.possibleChanges.Affecting(whatItReads, isLaterOnMachine) != nil
}

// hasCommandAfter reports whether the run has finished a command or restart after a read. A plan cannot detect whether such
// work was reverted.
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
		for _, host := range w.hostsOf[later.task.Path] {
			if read.answersFor(host) && len(w.progressOf(later, host).Made) > 0 {
				return true
			}
		}
	}
	return false
}
