package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that a runbook reads a setting, lowers it, and restores it at the end. The output (answer) of that read-only command
// (read) is stored only on the controller that ran it. For another controller the answer is lost. If its resume simply read
// again, it would get the lowered value and "restore" that. So the journal has a checksum of the answer, and the resume:
//
//  1. does nothing unless the answer is lost, is still needed, and may have been altered by the run;
//  2. reads again, and continues if that gives the original answer;
//  3. otherwise asks the user, even in the automatic resume after a crash;
//  4. refuses instead of asking, if a later task would write the run's own value, as in the example.
//
// An answer that may be secret has no checksum, because many people can read the journal. Its controller keeps a keyed digest
// instead, and resume_overwritten.go handles that case.
//
// Throughout, pc is the read for one host and item, and pc.recorded is what the journal says about it.

// recoverLostAnswer tries to recover a lost answer by reading again. The zero result means that the resume can continue.
// r is the decision that the journal alone has led to.
func (w *pastWork) recoverLostAnswer(ctx context.Context, pc pastCall, r resumption) (found externalChange) {
	// Step 1.
	isLost := pc.isRead() && r.result.Outputs == cty.NilVal
	if !isLost || !w.expectsOriginalAnswer(pc, r.decision.Reason) || w.isHandledAsSecret(pc) {
		return found
	}
	machine := pc.node.actsOn(w.book, pc.call.host).Name
	if !w.laterChangeAffectsRead(pc, machine) {
		return found
	}
	// Step 2. The plan reports an unreachable machine by itself.
	now := w.engine.checkCall(ctx, w.book, pc.node, pc.call)
	if w.isOriginalAnswer(pc, now.outputs) || w.engine.links.failed(machine) {
		return found
	}
	// Step 3. The question shows both values. With either choice, the read runs again.
	found = externalChange{repeatsRead: true, oldLost: true, oldValue: w.showAnswer(pc, cty.NilVal)}
	found.AnswerChanged = true
	if readFails := now.state != progress.Intact; readFails {
		found.newValue = "does not pass"
		return found
	}
	found.newValue = w.showAnswer(pc, now.outputs)
	// Step 4.
	found.overwritten = w.wouldWriteTemporaryValue(ctx, pc, now.outputs)
	return found
}

// isHandledAsSecret reports whether resume_overwritten.go handles the read. It does not handle a volatile read, such as
// one of the time, which therefore comes here even if it has a digest.
func (w *pastWork) isHandledAsSecret(pc pastCall) bool {
	return w.originalAnswerDigest(pc) != "" && !footprintOf(pc.call.args).Volatile
}

// expectsOriginalAnswer reports whether later tasks rely on the original answer of a read that runs again for the given reason.
func (w *pastWork) expectsOriginalAnswer(pc pastCall, reason resume.Reason) bool {
	switch reason {
	case resume.OutputLost: // It runs again only to recover the answer.
		return w.needsOutput(pc.node, pc.host)
	case resume.FollowsChange: // It runs again because an earlier task does. A user who edits or starts over wants a new answer.
		hadAnswer := pc.node.outputsUsed() && pc.recorded.Ending == progress.Completed
		return hadAnswer && w.repeatsUneditedRead(pc) && !w.callStartsOver(pc)
	default:
		return false
	}
}

// repeatsUneditedRead reports whether a read runs again only because earlier work does. Its arguments may still differ,
// for example by a new session token. After an edit, or a failed assertion on the old answer, a new answer is wanted.
func (w *pastWork) repeatsUneditedRead(pc pastCall) bool {
	isEdited := w.runbookEdited && w.compareArguments(pc) == identity.Different
	return !isEdited && !w.hasFailedAssertionOn(pc.node, pc.host)
}

// laterChangeAffectsRead reports whether the run may have changed what the read looks at, in a later task.
func (w *pastWork) laterChangeAffectsRead(pc pastCall, machine string) bool {
	whatItReads := pc.node.readerOf(machine, footprintOf(pc.call.args))
	isLater := func(change *certainty.Change) bool { return change.Task > pc.node.index }
	return w.possibleChanges.Affecting(whatItReads, isLater) != nil
}

// isOriginalAnswer reports whether the controller's digest or the journal's checksum confirms the present answer of a read.
func (w *pastWork) isOriginalAnswer(pc pastCall, present cty.Value) bool {
	if present == cty.NilVal {
		return false
	}
	return w.book.answerDigest(pc.node, present) == w.originalAnswerDigest(pc) ||
		w.engine.checksumOf(pc.node, present) == pc.recorded.Checksums[pc.call.item]
}

// originalAnswerDigest returns the digest that this controller has of a secret answer, or "".
func (w *pastWork) originalAnswerDigest(pc pastCall) string {
	return w.engine.loadStored(pc.node, pc.node.storageKey(pc.host, pc.call.item)).Answer
}

// wouldWriteTemporaryValue reports whether the resume must refuse, because it would write the run's temporary value in place of the
// original one.
func (w *pastWork) wouldWriteTemporaryValue(ctx context.Context, pc pastCall, present cty.Value) bool {
	read := pc.node
	if !w.checksumsPointToOwnChange(pc, present) {
		return false
	}
	if read.task.OnFailure != Stop || read.isInBlock() { // The runbook could continue past a refusal, so a question is safer.
		return false
	}
	isWritten := slices.ContainsFunc(w.book.usersOf(read), w.book.writesUsedResult)
	// An answer that differs every time, such as a new token, is not a saved value.
	return isWritten && w.isStableAnswer(ctx, pc, w.book.answerDigest(read, present))
}

// checksumsPointToOwnChange reports whether the run's own work is the only known explanation for a different answer.
func (w *pastWork) checksumsPointToOwnChange(pc pastCall, present cty.Value) bool {
	if pc.recorded.Checksums[pc.call.item] == "" {
		return false // Nothing proves that the answer differs.
	}
	if footprintOf(pc.call.args).Volatile || w.compareArguments(pc) == identity.Different {
		return false // A read of something like the time, or one with other arguments, is expected to differ.
	}
	atStop := w.Checks[pc.work()].Checksum
	changedSinceStop := atStop != "" && atStop != w.engine.checksumOf(pc.node, present)
	return !changedSinceStop
}

// writesUsedResult reports whether a task may write another task's result to a host. Loops do not count, because a list of
// remaining work is expected to shrink.
func (b *book) writesUsedResult(n *node) bool {
	isLoop := n.task.Items != nil || n.task.LoopItem != nil
	return !isLoop && n.footprintOfModule().Writes != traits.Nothing && b.argumentsUseResults(n)
}
