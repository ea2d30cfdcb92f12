package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/zclconf/go-cty/cty"
)

// Before a resume skips a finished call (a task evaluated for one host and item), it checks whether somebody else has changed
// the host since the run stopped. An externalChange holds the finding. Its flags have these effects:
//
//	AnswerChanged    ask the user whether to continue or start over, and show oldValue and newValue
//	WorkReverted     ask, because somebody may have reverted the work
//	MayHavePrepared  ask, because a later block runs again and may need the work
//	repeatsRead      run the read again after the user has chosen
//	keepsOld         give later tasks the original result if the user continues
//	oldLost          tell the user that the original result is not available
//
// The evidence is the state of the call at two times: when the run stopped, and now. The state is progress.Intact if the
// call's work is in effect or its check passes, progress.Altered if not, and otherwise stateUndetermined.
//
// A read is a read-only command, and its answer is its output.

// findExternalChange checks a finished call again. r is the decision that the journal alone has led to. The zero result means
// that nothing has changed.
func (w *pastWork) findExternalChange(ctx context.Context, pc pastCall, r resumption) externalChange {
	stateAtStop := w.stateAtStop(pc.node, pc.work())
	now := w.checkNow(ctx, pc)
	if now.state == progress.Intact {
		if pc.isRead() { // It still passes, but may print something else.
			return w.compareAnswers(ctx, pc, r.result.Outputs, now)
		}
		return externalChange{}
	}
	if pc.isRead() || pc.node.spec.Purpose == module.Check {
		return judgeFailingCheck(stateAtStop)
	}
	return w.judgeMissingWork(pc, r, stateAtStop, now.state)
}

// judgeFailingCheck handles a read or check that passed during the run, and no longer does.
func judgeFailingCheck(stateAtStop string) externalChange {
	found := externalChange{oldValue: "passed", newValue: "does not pass"}
	switch stateAtStop {
	case progress.Intact: // Somebody else is the cause, so ask the user, and then check again.
		found.AnswerChanged = true
		found.repeatsRead = true
	case progress.Altered: // The run itself is the cause, so later tasks keep the original result.
		found.keepsOld = true
	default: // Either may be the cause. Ask, and keep the original result if the user continues.
		found.AnswerChanged = true
		found.keepsOld = true
	}
	return found
}

// judgeMissingWork handles a finished change that is no longer in effect, or cannot be checked.
// r.assumedCause, if set, is a later change of the same run, such as a shell command, that may have reverted the work.
func (w *pastWork) judgeMissingWork(pc pastCall, r resumption, stateAtStop, stateNow string) (found externalChange) {
	if stateAtStop == progress.Intact { // The run left the work in effect, so somebody else has reverted it.
		found.WorkReverted = true
		return found
	}
	if laterTaskMayHaveReverted := r.assumedCause != nil; laterTaskMayHaveReverted {
		// Without a state from the stop, nothing shows whether it was that task or somebody else. So ask.
		found.WorkReverted = stateAtStop == stateUndetermined && stateNow == progress.Altered
		// For example, the work has started a service, and a failed block's cleanup has stopped it. The block's retry may need it.
		found.MayHavePrepared = w.failedBlockAfter(pc) != ""
	}
	return found
}

// findExternalChangeByDigest replaces findExternalChange for a read whose original answer is not stored, for example because it may be
// secret. At most a digest is left to compare with. An answer that differs every time, such as a new token, is not a change.
func (w *pastWork) findExternalChangeByDigest(ctx context.Context, pc pastCall) (found externalChange) {
	originalDigest := w.originalAnswerDigest(pc)
	if !pc.isRead() || pc.footprint().Volatile {
		return found
	}
	now := w.checkNow(ctx, pc)
	if now.state != progress.Intact {
		return found
	}
	present := w.book.answerDigest(pc.node, now.outputs)
	if originalDigest == "" { // Nothing can be compared, so assume a change if later work may rely on the answer.
		found.AnswerChanged = w.hasChangeAfter(pc, (*node).affectsLaterTasks)
	} else {
		found.AnswerChanged = present != originalDigest && w.isStableAnswer(ctx, pc, present)
	}
	found.repeatsRead = found.AnswerChanged
	found.oldLost = true
	found.oldValue = w.showAnswer(pc, cty.NilVal)
	found.newValue = w.showAnswer(pc, now.outputs)
	return found
}
