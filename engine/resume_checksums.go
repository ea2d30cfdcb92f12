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

// Suppose that a runbook reads a setting as 10, lowers it to 1, and fails before it restores the 10. The output of the read,
// its answer, is stored only on the controller that ran it. For another controller the answer is lost. If that controller
// resumed the run and simply read again, it would get 1 and "restore" that. So it compares the new answer with a checksum in
// the journal:
//
//   - If the answer is the same, the resume continues.
//   - If the run itself has changed the answer, and a later task would write it to a host, the resume is refused.
//   - Otherwise the user is asked.
//
// A secret answer has no checksum, because many people can read the journal. Its controller keeps a keyed digest instead,
// which resume_overwritten.go compares.
//
// The parameter read is always a read-only command for one host and item, and read.recorded is its entry in the journal.

// recheckLostAnswer repeats a read whose original answer is lost, and may have been altered by the run. fromJournal is what
// the resume would do without this check. The result is the zero value if the resume can continue.
func (w *pastWork) recheckLostAnswer(ctx context.Context, read pastCall, fromJournal resumption) externalChange {
	isLost := read.isRead() && fromJournal.result.Outputs == cty.NilVal
	if !isLost || !w.expectsOriginalAnswer(read, fromJournal.decision.Reason) || w.isHandledAsSecret(read) {
		return externalChange{}
	}
	machine := read.node.actsOn(w.book, read.call.host).Name
	if !w.laterChangeAffectsRead(read, machine) {
		return externalChange{}
	}
	now := w.checkNow(ctx, read) // This runs the read again.
	if w.isOriginalAnswer(read, now.outputs) {
		return externalChange{}
	}
	if w.engine.links.failed(machine) { // The plan reports an unreachable machine by itself.
		return externalChange{}
	}
	return w.describeDifferentAnswer(ctx, read, now)
}

// expectsOriginalAnswer reports whether later tasks rely on the original answer of a read that runs again for the given reason.
func (w *pastWork) expectsOriginalAnswer(read pastCall, reason resume.Reason) bool {
	switch reason {
	case resume.OutputLost: // It runs again only to recover the answer.
		return w.needsOutput(read.node, read.host)
	case resume.FollowsChange: // It runs again because an earlier task does. A user who edits or starts over wants a new answer.
		hadAnswer := read.node.outputsUsed() && read.recorded.Ending == progress.Completed
		return hadAnswer && w.repeatsUneditedRead(read) && !w.callStartsOver(read)
	default:
		return false
	}
}

// repeatsUneditedRead reports whether a read was not edited, and no assertion has failed on its old answer. Arguments that
// differ in an unedited runbook, for example by a new session token, are not an edit.
func (w *pastWork) repeatsUneditedRead(read pastCall) bool {
	isEdited := w.runbookEdited && w.compareArguments(read) == identity.Different
	return !isEdited && !w.hasFailedAssertionOn(read.node, read.host)
}

// isHandledAsSecret reports whether resume_overwritten.go checks this read. It does not check volatile answers, such as the
// time.
func (w *pastWork) isHandledAsSecret(read pastCall) bool {
	return w.originalAnswerDigest(read) != "" && !read.footprint().Volatile
}

// originalAnswerDigest returns the digest of a secret answer, or "" if this controller has none.
func (w *pastWork) originalAnswerDigest(read pastCall) string {
	return w.engine.loadStored(read.node, read.node.storageKey(read.host, read.call.item)).Answer
}

// laterChangeAffectsRead reports whether the run may have changed what the read looks at, in a later task.
func (w *pastWork) laterChangeAffectsRead(read pastCall, machine string) bool {
	whatItReads := read.node.readerOf(machine, read.footprint())
	isLater := func(change *certainty.Change) bool { return change.Task > read.node.index }
	return w.possibleChanges.Affecting(whatItReads, isLater) != nil
}

// isOriginalAnswer reports whether the controller's digest or the journal's checksum confirms the present answer of a read.
func (w *pastWork) isOriginalAnswer(read pastCall, present cty.Value) bool {
	if present == cty.NilVal {
		return false
	}
	return w.book.answerDigest(read.node, present) == w.originalAnswerDigest(read) ||
		w.engine.checksumOf(read.node, present) == read.recorded.Checksums[read.call.item]
}

// describeDifferentAnswer returns the finding for a read that now fails, or whose answer is not confirmed. The finding leads
// to a question, or to a refusal if its field overwritten is set.
func (w *pastWork) describeDifferentAnswer(ctx context.Context, read pastCall, now checkResult) externalChange {
	lostAnswer := cty.NilVal
	found := externalChange{repeatsRead: true, oldLost: true, oldValue: w.showAnswer(read, lostAnswer)}
	found.AnswerChanged = true
	if readFails := now.state != progress.Intact; readFails {
		found.newValue = "does not pass"
		return found
	}
	found.newValue = w.showAnswer(read, now.outputs)
	found.overwritten = w.wouldWriteTemporaryValue(ctx, read, now.outputs)
	return found
}

// wouldWriteTemporaryValue recognizes the example: the run itself has caused the present answer, and a later task would write
// that answer to a host.
func (w *pastWork) wouldWriteTemporaryValue(ctx context.Context, read pastCall, present cty.Value) bool {
	if !w.checksumsPointToOwnChange(read, present) {
		return false
	}
	n := read.node
	if n.task.OnFailure != Stop || n.isInBlock() { // The runbook could continue past a refusal, so a question is safer.
		return false
	}
	laterTaskWritesAnswer := slices.ContainsFunc(w.book.usersOf(n), w.book.writesUsedResult)
	// isStableAnswer reads once more. An answer that differs every time, such as a new token, is not a setting to restore.
	return laterTaskWritesAnswer && w.isStableAnswer(ctx, read, w.book.answerDigest(n, present))
}

// checksumsPointToOwnChange reports whether the run's own work is the only known explanation for a different answer.
func (w *pastWork) checksumsPointToOwnChange(read pastCall, present cty.Value) bool {
	if read.recorded.Checksums[read.call.item] == "" {
		return false // Nothing proves that the answer differs.
	}
	if read.footprint().Volatile || w.compareArguments(read) == identity.Different {
		return false // A read of something like the time, or one with other arguments, is expected to differ.
	}
	// When a run stops, it repeats its reads and records their checksums. A change since then was not made by the run.
	checksumAtStop := w.Checks[read.work()].Checksum
	changedSinceStop := checksumAtStop != "" && checksumAtStop != w.engine.checksumOf(read.node, present)
	return !changedSinceStop
}

// writesUsedResult reports whether a task may write another task's result to a host. Loops do not count, because a list of
// remaining work is expected to shrink.
func (b *book) writesUsedResult(n *node) bool {
	isLoop := n.task.Items != nil || n.task.LoopItem != nil
	return !isLoop && n.footprintOfModule().Writes != traits.Nothing && b.argumentsUseResults(n)
}
