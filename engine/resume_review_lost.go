package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// The first answer of a read is lost if it was secret, or is stored on another controller. The review then repeats the read, and
// compares it with the journal's checksum of that answer (resume.LostRead). A secret answer has no checksum, because many people
// can read the journal. Its controller keeps a keyed digest instead.

// recheckLostAnswer repeats a read whose original answer is lost, and may have been altered by the run. fromJournal is what
// the resume would do without this check. The result leads to a question or a refusal, unless it is the zero value.
func (w *hostReview) recheckLostAnswer(ctx context.Context, read pastCall, fromJournal resumption) (found externalChange) {
	if !read.isRead() {
		return found
	}
	n := read.node
	machine := n.actsOn(w.book, read.call.host).Name
	isSecret := w.originalAnswerDigest(read) != "" && !read.footprint().Volatile
	mayBeAltered := fromJournal.result.Outputs == cty.NilVal && w.laterChangeAffectsRead(read, machine)
	if isSecret {
		mayBeAltered = !read.ranOnOtherHost() && (w.hasChangeAfter(read, (*node).affectsLaterTasks) || w.mayHaveOverwritten(read))
	}
	if !mayBeAltered || !w.expectsOriginalAnswer(read, fromJournal.decision.Reason, isSecret) {
		return found
	}
	now := w.checkNow(ctx, read)
	if w.isOriginalAnswer(read, now.outputs) || w.engine.links.failed(machine) { // The plan reports an unreachable machine by itself.
		return found
	}
	found = externalChange{repeatsRead: true, oldLost: true, oldValue: w.showAnswer(read, cty.NilVal), newValue: "does not pass"}
	found.AnswerChanged = !isSecret // findExternalChangeByDigest asks about a secret.
	if now.state == progress.Intact {
		found.newValue = w.showAnswer(read, now.outputs)
		found.overwritten = w.describeLostRead(ctx, read, now.outputs, isSecret).IsOverwritten()
	}
	return found
}

// findExternalChangeByDigest replaces findExternalChange for a read whose original answer is not stored, for example because it may be
// secret. At most a digest is left to compare with. An answer that differs every time, such as a new token, is not a change.
func (w *hostReview) findExternalChangeByDigest(ctx context.Context, pc pastCall) (found externalChange) {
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

// expectsOriginalAnswer reports whether later tasks rely on the original answer of a read that runs again for the given reason.
func (w *hostReview) expectsOriginalAnswer(read pastCall, reason resume.Reason, isSecret bool) bool {
	switch reason {
	case resume.OutputLost: // It runs again only to recover the answer, for remaining tasks or for those that start over.
		return w.needsOutput(read.node, read.host) || (isSecret && w.engine.cfg.OnDoubt == resume.ChoiceStartOver)
	case resume.FollowsChange: // It runs again because an earlier task does.
		if isSecret {
			return w.isUnchangedRead(read)
		}
		hadAnswer := read.node.outputsUsed() && read.recorded.Ending == progress.Completed
		return hadAnswer && w.repeatsUneditedRead(read) && !w.choices.callStartsOver(read)
	case resume.Failed: // A refused read is recorded as failed. The next resume retries it, and must refuse it again.
		return isSecret && read.recorded.Ending == progress.Failed && w.compareArguments(read) != identity.Different
	default:
		return false
	}
}

func (w *hostReview) describeLostRead(ctx context.Context, read pastCall, present cty.Value, isSecret bool) resume.LostRead {
	n := read.node
	digest := w.book.answerDigest(n, present)
	varies := read.footprint().Volatile || !w.isStableAnswer(ctx, read, digest)
	if isSecret {
		return resume.LostRead{First: w.originalAnswerDigest(read), AtStop: w.answerAtStop(read).Digest, Present: digest, Varies: varies}
	}
	if n.task.OnFailure != Stop || n.isInBlock() { // The runbook could continue past a refusal, so a question is safer.
		return resume.LostRead{}
	}
	return resume.LostRead{
		First: read.recorded.Checksums[read.call.item], AtStop: w.Checks[read.work()].Checksum, Present: w.engine.checksumOf(n, present),
		Varies:     varies || w.compareArguments(read) == identity.Different,
		NotWritten: !slices.ContainsFunc(w.book.usersOf(n), w.book.writesUsedResult),
	}
}

// repeatsUneditedRead reports whether a read was not edited, and no assertion has failed on its old answer. Arguments that
// differ in an unedited runbook, for example by a new session token, are not an edit.
func (w *hostReview) repeatsUneditedRead(read pastCall) bool {
	isEdited := w.runbookEdited && w.compareArguments(read) == identity.Different
	return !isEdited && !w.hasFailedAssertionOn(read.node, read.host)
}

// originalAnswerDigest returns the digest of a secret answer, or "" if this controller has none.
func (w *hostReview) originalAnswerDigest(read pastCall) string {
	return w.engine.loadStored(read.node, read.node.storageKey(read.host, read.call.item)).Answer
}

// laterChangeAffectsRead reports whether the run may have changed what the read looks at, in a later task.
func (w *hostReview) laterChangeAffectsRead(read pastCall, machine string) bool {
	whatItReads := read.node.readerOf(machine, read.footprint())
	isLater := func(change *certainty.Change) bool { return change.Task > read.node.index }
	return w.possibleChanges.Affecting(whatItReads, isLater) != nil
}

// isOriginalAnswer reports whether the controller's digest or the journal's checksum confirms the present answer of a read.
func (w *hostReview) isOriginalAnswer(read pastCall, present cty.Value) bool {
	if present == cty.NilVal {
		return false
	}
	return w.book.answerDigest(read.node, present) == w.originalAnswerDigest(read) ||
		w.engine.checksumOf(read.node, present) == read.recorded.Checksums[read.call.item]
}

// writesUsedResult reports whether a task may write another task's result to a host. Loops do not count, because a list of
// remaining work is expected to shrink.
func (b *book) writesUsedResult(n *node) bool {
	isLoop := n.task.Items != nil || n.task.LoopItem != nil
	return !isLoop && n.footprintOfModule().Writes != traits.Nothing && b.argumentsUseResults(n)
}

// isStableAnswer reads once more, and reports whether the answer still has the given digest. A command that prints a new token
// every time is not stable. A read that fails counts as stable, because only a proven variation may lift the refusal.
func (w *hostReview) isStableAnswer(ctx context.Context, read pastCall, digest string) bool {
	machine := read.node.actsOn(w.book, read.host).Name
	w.engine.links.forgetReads(func(host string) bool { return host == machine })
	again := w.checkNow(ctx, read)
	return again.state != progress.Intact || w.book.answerDigest(read.node, again.outputs) == digest
}

// refuseIfOverwritten returns the refusal for a read that the plan has recorded as overwritten, or nil for any other call.
func (w *hostReview) refuseIfOverwritten(n *node, c *call) error {
	if !w.overwrittenReads.has(n.workOn(c.host, c.item)) {
		return nil
	}
	return safeguardError{n.refuseResume(c.host,
		"the task"+resume.OverwrittenProblem,
		"the value that the task read first",
		resume.OverwrittenFix,
	)}
}
