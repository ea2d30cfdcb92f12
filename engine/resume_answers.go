package engine

import (
	"context"
	"slices"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Before a resume skips finished work, it checks whether somebody has changed the hosts since the run stopped. The planner
// calls findExternalChange for a finished call: a task evaluated for one host and item. If the returned change matters, the
// user must choose between continuing and starting over.
//
// A read is a read-only command, and its answer is its output. Up to three answers are compared: the original one, the one
// recorded when the run stopped, and the present one. Suppose that a read prints version 1, and a later command installs
// version 2. If the read now prints 2, nobody has interfered. If it prints 1, the work was reverted. If it prints 3, the
// answer has changed.

// findExternalChange checks a finished call again, and compares its state with the state when the run stopped.
func (w *pastWork) findExternalChange(ctx context.Context, pc pastCall, r resumption) (found externalChange) {
	atStop := w.stateAtStop(pc.node, pc.work())
	now := w.e.checkCall(ctx, w.b, pc.node, pc.call)
	reads := isRead(footprintOf(pc.call.args))
	switch {
	case reads && now.state == progress.Intact:
		return w.compareAnswers(ctx, pc, r.result.Outputs, now)
	case now.state == progress.Intact: // The work is still in effect.
	case reads || pc.node.spec.Purpose == module.Check: // The read or check no longer passes.
		found.AnswerChanged = atStop != progress.Altered
		found.repeatsRead = atStop == progress.Intact // otherwise the run itself may be the cause
		found.keepsOld = !found.repeatsRead
		found.oldValue = "passed"
		found.newValue = "does not pass"
	case atStop == progress.Intact: // The work was in effect when the run stopped, so somebody else has reverted it.
		found.WorkReverted = true
	case r.doubt != nil: // A later task of the run may have reverted the work.
		unknownAtStop := atStop == ""
		found.WorkReverted = unknownAtStop && now.state == progress.Altered
		found.MayHavePrepared = w.failedBlockAfter(pc) != ""
	}
	return found
}

// compareAnswers compares the present answer of a read with its two earlier answers. original is cty.NilVal if it was not
// stored.
func (w *pastWork) compareAnswers(ctx context.Context, pc pastCall, original cty.Value, now checkResult) (found externalChange) {
	n := pc.node
	failedAtStop := w.stateAtStop(n, pc.work()) == progress.Altered
	if !n.outputsUsed() { // It only matters whether the read passes.
		found.WorkReverted = failedAtStop && w.hasCommandAfter(pc)
		found.oldValue = "did not pass when the run stopped"
		found.newValue = "passes"
		return found
	}
	atStop := w.answerAtStop(pc)
	present := w.b.answerDigest(pc.node, now.outputs)
	if present == atStop.Digest || w.differsInDetailOnly(ctx, pc, original, atStop.outputs(), now.outputs) {
		return found
	}
	old := original
	isBackToOriginal := original != cty.NilVal && present == w.b.answerDigest(pc.node, original)
	if isBackToOriginal { // Somebody may have reverted the commands that followed the read.
		found.WorkReverted = (failedAtStop || atStop.Digest != "") && w.hasCommandAfter(pc)
		old = atStop.outputs()
	} else {
		found.AnswerChanged = w.altersWork(ctx, pc, now.outputs)
		// Without a record from the stop, the run itself may have overwritten the value. Keep the original then, unless the
		// user starts over.
		unknownAtStop := atStop.Digest == "" && !failedAtStop
		found.keepsOld = original != cty.NilVal && unknownAtStop && w.mayBeSavedValue(ctx, pc, now.outputs)
		startsOver := found.AnswerChanged && w.e.cfg.OnDoubt == resume.ChoiceStartOver && w.choiceOn(pc).Action != resume.Skip
		found.repeatsRead = !found.keepsOld || startsOver
		found.oldLost = original == cty.NilVal
	}
	found.oldValue = w.showAnswer(pc, old)
	found.newValue = w.showAnswer(pc, now.outputs)
	found.oldValue, found.newValue = excerpts(found.oldValue, found.newValue)
	return found
}

// mayBeSavedValue reports whether a read may have saved a value that the run then overwrote, so that the host can no
// longer return the original. It is false if the current answer fails an assertion.
func (w *pastWork) mayBeSavedValue(ctx context.Context, pc pastCall, present cty.Value) bool {
	if !w.mayHaveOverwritten(pc) {
		return false
	}
	results := w.resultsWithAnswer(pc, present)
	fails := func(check pastCall) bool {
		return w.e.checkCall(ctx, w.b, check.node, check.call).state == progress.Altered
	}
	return !slices.ContainsFunc(w.b.usersOf(pc.node), func(dependent *node) bool {
		hosts, _, _ := w.e.selectHosts(w.b, dependent, Scope{Results: results})
		return dependent.isAssertion() && slices.ContainsFunc(hosts, func(host string) bool {
			return slices.ContainsFunc(w.callsOf(dependent, host, results), fails)
		})
	})
}

// mayHaveOverwritten reports whether a later change of the run may have altered the answer of a read.
func (w *pastWork) mayHaveOverwritten(pc pastCall) bool {
	machine := pc.node.actsOn(w.b, pc.host).Name
	mayOverwrite := func(change *certainty.Change) bool {
		return change.Task > pc.node.index && (change.Host == machine || w.b.nodes[change.Task].whole())
	}
	return w.changed.Affecting(pc.node.readerOf(machine, footprintOf(pc.call.args)), mayOverwrite) != nil
}

// compareLostAnswer judges a read that must be made again, because at most a digest of its first answer is stored here.
// An answer that differs every time, such as a new token, causes no doubt.
func (w *pastWork) compareLostAnswer(ctx context.Context, pc pastCall) (found externalChange) {
	originalDigest := w.firstAnswerDigest(pc)
	if f := footprintOf(pc.call.args); !isRead(f) || f.Volatile {
		return found
	}
	now := w.e.checkCall(ctx, w.b, pc.node, pc.call)
	if now.state != progress.Intact {
		return found
	}
	present := w.b.answerDigest(pc.node, now.outputs)
	if originalDigest == "" { // Nothing can be compared, so assume a change if later work may rely on the answer.
		found.AnswerChanged = w.hasChangeAfter(pc, (*node).causesWork)
	} else {
		found.AnswerChanged = present != originalDigest && w.isStableAnswer(ctx, pc, present)
	}
	found.repeatsRead = found.AnswerChanged
	found.oldLost = true
	found.oldValue = w.showAnswer(pc, cty.NilVal)
	found.newValue = w.showAnswer(pc, now.outputs)
	return found
}

// differsInDetailOnly reports whether the original answer stays valid although the current answer differs. That is the
// case if a volatile read still leads to the same decisions, or if the difference is the run's own change, as recorded
// when the run stopped.
func (w *pastWork) differsInDetailOnly(ctx context.Context, pc pastCall, original, atStop, present cty.Value) bool {
	if original == cty.NilVal {
		return footprintOf(pc.call.args).Volatile
	}
	if footprintOf(pc.call.args).Volatile && w.haveSameEffect(ctx, pc, original, present) {
		return true
	}
	changedDuringRun := atStop != cty.NilVal && !w.haveSameEffect(ctx, pc, original, atStop)
	return changedDuringRun && w.haveSameEffect(ctx, pc, atStop, present)
}

// hasCommandAfter reports whether the run has finished an imperative task after a read. A plan cannot detect whether
// such work was reverted.
func (w *pastWork) hasCommandAfter(pc pastCall) bool {
	return w.hasChangeAfter(pc, func(later *node) bool { return later.isGeneral() && later.isImperative(nil) })
}

// hasChangeAfter reports whether a later task has made a change which concerns the read's host. counts selects the tasks.
func (w *pastWork) hasChangeAfter(pc pastCall, counts func(*node) bool) bool {
	return slices.ContainsFunc(w.b.nodes[pc.node.index+1:], func(later *node) bool {
		hasMade := func(host string) bool {
			return pc.answersFor(host) && len(w.progressOf(later, host).Made) > 0
		}
		return counts(later) && slices.ContainsFunc(w.hostsOf[later.task.Path], hasMade)
	})
}
