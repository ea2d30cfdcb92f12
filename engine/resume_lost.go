package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// The output of a finished task is lost to a resume if it was secret, or is stored on another controller. If no remaining work
// needs it, the task stays finished, and so do the finished tasks that have used it (its consumers). Otherwise the task runs
// again, and may return another value. refuseIfGuardedCommandUsed and refuseIfConditionFlipped refuse the resume where that would
// do harm.
//
// A repeated read is compared with the journal's checksum of its first answer (resume.LostRead). A secret answer has no checksum,
// because many people can read the journal. Its controller keeps a keyed digest instead.

// needsOutput reports whether remaining work may use the output that task n had on a host.
func (w *pastWork) needsOutput(n *node, host string) bool {
	return n.outputsUsed() && slices.ContainsFunc(w.book.usersOf(n), func(consumer *node) bool {
		return !consumer.isDeselected() && w.consumerNeedsOutput(consumer, n, host)
	})
}

// consumerNeedsOutput reports whether a consumer may still be evaluated with the output that source had on a host.
func (w *pastWork) consumerNeedsOutput(consumer, source *node, host string) bool {
	consumerHosts, hostsUnknown, _ := w.engine.hostsOf(w.book, consumer, Scope{})
	_, itemsKnown := consumer.inventoryItems(w.book.host(host))
	if hostsUnknown != nil || !itemsKnown {
		return true // Its hosts or items depend on results, so it cannot be shown to be finished.
	}
	if w.book.repeatsOnResume(consumer) || w.alwaysRedoesTemporaryChange(consumer) {
		return true // It runs again even if it is finished.
	}
	bothRunPerHost := source.hostKey(host) != onAllHosts && consumer.hostKey(host) != onAllHosts // Neither is run_once or cluster-wide.
	if bothRunPerHost && slices.Contains(consumerHosts, host) {
		consumerHosts = []string{host} // Each host uses only its own output.
	}
	for _, h := range consumerHosts {
		// A finished consumer counts if remaining work needs its output in turn.
		_, recorded := w.hostAndProgressOf(consumer, h)
		if len(recorded.UndoneItems) > 0 || !recorded.IsDone() || w.needsOutput(consumer, h) {
			return true
		}
	}
	return false
}

// hasLostOutputOfFinishedWork reports whether the output of a finished call is lost, and only finished tasks use it.
func (w *pastWork) hasLostOutputOfFinishedWork(pc pastCall) bool {
	isLost := pc.node.outputsUsed() && w.recordedResult(pc).Outputs == cty.NilVal
	return isLost && !w.needsOutput(pc.node, pc.host)
}

// skipConsumerOfLostOutput reports whether a finished call cannot be evaluated because it uses a lost output.
//
// w.unneededOutputs has the tasks whose lost output no remaining work needs. Only their consumers are skipped. The task is
// then added to that set, so that its own finished consumers are skipped in the same way.
func (w *pastWork) skipConsumerOfLostOutput(pc pastCall) bool {
	isUnneeded := func(r Ref) bool { return w.unneededOutputs.has(r.Path) }
	if !pc.call.problems.HasErrors() || !pc.recorded.IsDone() || !slices.ContainsFunc(pc.node.referencedResults(), isUnneeded) {
		return false
	}
	w.unneededOutputs.add(pc.node.task.Path)
	return true
}

// noteRegeneratedOutput records that task n regenerates its output, and warns once for each host.
func (w *pastWork) noteRegeneratedOutput(n *node, host string) {
	w.regeneratedOutputs.add(n.task.Path)
	if !n.warned(host + "\nlost") {
		w.engine.tell(context.Background(), n.task.Path, host, event.Warning{Text: "task " + n.task.Name +
			" runs again, and may return a different " +
			"result. Its first output cannot be reused, because the output was secret, " +
			"is stored on another controller, or came from different arguments"})
	}
}

// usesRegeneratedOutput reports whether a task uses a regenerated output.
func (w *pastWork) usesRegeneratedOutput(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool { return w.regeneratedOutputs.has(r.Path) })
}

// blockUsesRegeneratedOutput reports whether a rolling block uses an output that is regenerated before the block. All hosts need the new
// value then, so none of them counts as finished. w is nil in a new run.
func (w *pastWork) blockUsesRegeneratedOutput(block *Rolling) bool {
	isRegeneratedOutside := func(r Ref) bool { return w.regeneratedOutputs.has(r.Path) && w.book.byPath(r.Path).block != block }
	return w != nil && slices.ContainsFunc(w.book.nodes, func(n *node) bool {
		return n.block == block && slices.ContainsFunc(n.referencedResults(), isRegeneratedOutside)
	})
}

// refuseIfGuardedCommandUsed refuses to regenerate an output that a guarded command (one with creates or unless) has already used.
// That command would not run with the new value, so a database and its client could end up with different passwords.
func (w *pastWork) refuseIfGuardedCommandUsed(n *node, c *call) error {
	f := footprintOf(c.args)
	if !f.IsCommand || f.HasGuard() { // Only a command without a guard is sure to run again.
		return nil
	}
	for _, consumer := range w.book.usersOf(n) {
		for _, host := range w.recordedHosts[consumer.task.Path] {
			getsThisOutput := host == c.host || n.once()
			if getsThisOutput && w.hasRunGuardedCommand(consumer, host) {
				return n.refuseResume(c.host,
					"the task's output is needed but was not saved. Task "+consumer.task.Name+" has already used the output. "+
						"That task has a condition, so it may not run again with a new output",
					"the same output value for all tasks",
					"resume on the machine that started the run. "+
						"Alternatively, revert the work of the task that used the output, then start a new run",
				)
			}
		}
	}
	return nil
}

// hasRunGuardedCommand reports whether task n is a guarded command that has made a change on the host.
func (w *pastWork) hasRunGuardedCommand(n *node, host string) bool {
	if _, recorded := w.hostAndProgressOf(n, host); len(recorded.Made) == 0 || w.book.host(host) == nil {
		return false
	}
	args, _ := n.argumentsOf(Scope{Host: w.book.host(host)})
	f := footprintOf(args)
	return f.IsCommand && f.HasGuard()
}

// refuseIfConditionFlipped refuses the resume if a task has already started, but a regenerated output makes its condition false.
// Skipping the task would also skip the tasks that must follow it. After an edit of the runbook, the skip may be intended.
func (w *pastWork) refuseIfConditionFlipped(pc pastCall) error {
	n, c := pc.node, pc.call
	isSkippedNow, hasStarted := c.skip != "", pc.recorded.BegunItems[c.item]
	if !isSkippedNow || !hasStarted || w.engine.cfg.Edited {
		return nil
	}
	for _, ref := range n.referencedResults() {
		if w.regeneratedOutputs.has(ref.Path) {
			return n.refuseResume(c.host,
				"the task's condition was true earlier in this run, but is false with the new result of "+ref.Path,
				"the result that "+ref.Path+" had",
				"resume on the machine that started the run, or finish the remaining tasks manually",
			)
		}
	}
	return nil
}

// recheckLostAnswer repeats a read whose original answer is lost, and may have been altered by the run. fromJournal is what
// the resume would do without this check. The result leads to a question or a refusal, unless it is the zero value.
func (w *pastWork) recheckLostAnswer(ctx context.Context, read pastCall, fromJournal resumption) (found externalChange) {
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

// expectsOriginalAnswer reports whether later tasks rely on the original answer of a read that runs again for the given reason.
func (w *pastWork) expectsOriginalAnswer(read pastCall, reason resume.Reason, isSecret bool) bool {
	switch reason {
	case resume.OutputLost: // It runs again only to recover the answer, for remaining tasks or for those that start over.
		return w.needsOutput(read.node, read.host) || (isSecret && w.engine.cfg.OnDoubt == resume.ChoiceStartOver)
	case resume.FollowsChange: // It runs again because an earlier task does.
		if isSecret {
			return w.isUnchangedRead(read)
		}
		hadAnswer := read.node.outputsUsed() && read.recorded.Ending == progress.Completed
		return hadAnswer && w.repeatsUneditedRead(read) && !w.callStartsOver(read)
	case resume.Failed: // A refused read is recorded as failed. The next resume retries it, and must refuse it again.
		return isSecret && read.recorded.Ending == progress.Failed && w.compareArguments(read) != identity.Different
	default:
		return false
	}
}

func (w *pastWork) describeLostRead(ctx context.Context, read pastCall, present cty.Value, isSecret bool) resume.LostRead {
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
func (w *pastWork) repeatsUneditedRead(read pastCall) bool {
	isEdited := w.runbookEdited && w.compareArguments(read) == identity.Different
	return !isEdited && !w.hasFailedAssertionOn(read.node, read.host)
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

// writesUsedResult reports whether a task may write another task's result to a host. Loops do not count, because a list of
// remaining work is expected to shrink.
func (b *book) writesUsedResult(n *node) bool {
	isLoop := n.task.Items != nil || n.task.LoopItem != nil
	return !isLoop && n.footprintOfModule().Writes != traits.Nothing && b.argumentsUseResults(n)
}

// isStableAnswer reads once more, and reports whether the answer still has the given digest. A command that prints a new token
// every time is not stable. A read that fails counts as stable, because only a proven variation may lift the refusal.
func (w *pastWork) isStableAnswer(ctx context.Context, read pastCall, digest string) bool {
	machine := read.node.actsOn(w.book, read.host).Name
	w.engine.links.forgetReads(func(host string) bool { return host == machine })
	again := w.checkNow(ctx, read)
	return again.state != progress.Intact || w.book.answerDigest(read.node, again.outputs) == digest
}

// refuseIfOverwritten returns the refusal for a read that the plan has recorded as overwritten, or nil for any other call.
func (w *pastWork) refuseIfOverwritten(n *node, c *call) error {
	if !w.overwrittenReads.has(n.workOn(c.host, c.item)) {
		return nil
	}
	return safeguardError{n.refuseResume(c.host,
		"the task"+resume.OverwrittenProblem,
		"the value that the task read first",
		resume.OverwrittenFix,
	)}
}
