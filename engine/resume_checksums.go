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

// The output (answer) of a read-only task is stored only on the controller that ran it. Another controller that
// resumes the run must repeat the read, and may then see the run's own changes. A checksum in the journal shows
// whether the new output equals the original.
//
// The run writes the checksum with recordChecksum, and the resume compares it in confirmLostAnswer. For example, a runbook
// reads a setting, lowers it, and restores it at the end. Without the comparison, a resume would read the lowered value and
// "restore" that.

func (e *Engine) checksumOf(n *node, outputs cty.Value) string {
	return resume.Checksum(e.cfg.RunID, answerText(n, outputs))
}

// recordChecksum adds the checksum of a read's answer to the outcome of one item.
func (r *run) recordChecksum(n *node, args any, o *outcome) {
	outputs := o.result.Outputs
	if len(o.calls) == 0 || outputs == cty.NilVal || !n.outputsUsed() {
		return
	}
	if isRead(footprintOf(args)) && !r.e.mayBeSecret(r.b, n, args, outputs) {
		o.calls[0].checksum = r.e.checksumOf(n, outputs)
	}
}

// checksums returns the checksums of a task's outputs on one host, by for_each item, or nil if there are none.
func (o *outcome) checksums() *progress.Checksums {
	var all *progress.Checksums
	for _, done := range o.calls {
		if done.checksum == "" {
			continue
		}
		if all == nil {
			all = &progress.Checksums{}
		}
		(*all)[done.c.item] = done.checksum
	}
	return all
}

// confirmLostAnswer repeats a read whose output is not stored here and may have been altered by the run. If the
// checksum differs, it reports a changed answer, so that the user is asked even after a crash.
func (w *pastWork) confirmLostAnswer(ctx context.Context, pc pastCall, r resumption) (found externalChange) {
	if !w.needsLostAnswer(pc, r) {
		return found
	}
	machine := pc.node.actsOn(w.b, pc.call.host).Name
	isLater := func(change *certainty.Change) bool { return change.Task > pc.node.index }
	read := pc.node.readerOf(machine, footprintOf(pc.call.args))
	if w.changed.Affecting(read, isLater) == nil { // No later change of the run can have altered the answer.
		return found
	}
	now := w.e.checkCall(ctx, w.b, pc.node, pc.call)
	if w.isFirstAnswer(pc, now.outputs) || w.e.links.failed(machine) { // the plan reports an unreachable host
		return found
	}
	found.AnswerChanged = true
	found.repeatsRead = true
	found.oldLost = true
	found.oldValue = w.showAnswer(pc, cty.NilVal)
	found.newValue = "does not pass"
	if now.state == progress.Intact { // The read has succeeded.
		found.newValue = w.showAnswer(pc, now.outputs)
		found.overwritten = w.wouldPassOnOwnValue(ctx, pc, now.outputs)
	}
	return found
}

// isFirstAnswer reports whether the controller's digest or the journal's checksum confirms the present answer of a read.
func (w *pastWork) isFirstAnswer(pc pastCall, present cty.Value) bool {
	if present == cty.NilVal {
		return false
	}
	return w.b.answerDigest(pc.node, present) == w.firstAnswerDigest(pc) ||
		w.e.checksumOf(pc.node, present) == pc.recorded.Checksums[pc.call.item]
}

// firstAnswerDigest returns the digest that this controller has stored for the first answer of a read, or "".
func (w *pastWork) firstAnswerDigest(pc pastCall) string {
	return w.e.loadStored(pc.node, approvedKey{pc.node.task.Path, pc.host, pc.call.item}).Answer
}

// needsLostAnswer reports whether a finished read is made again for later tasks, because its answer is not stored here.
// It leaves out the reads that hasOverwrittenAnswer can judge: those that have a digest and are not volatile.
func (w *pastWork) needsLostAnswer(pc pastCall, r resumption) bool {
	n := pc.node
	isStored := r.result.Outputs != cty.NilVal
	if !isRead(footprintOf(pc.call.args)) || isStored {
		return false
	}
	isNeeded := false
	switch r.decision.Reason {
	case resume.OutputLost:
		isNeeded = w.needsOutput(n, pc.host)
	case resume.FollowsChange:
		hadAnswer := n.outputsUsed() && pc.recorded.Ending == progress.Completed
		isNeeded = hadAnswer && w.repeatsUneditedRead(pc) && !w.callStartsOver(pc)
	default:
	}
	return isNeeded && (w.firstAnswerDigest(pc) == "" || footprintOf(pc.call.args).Volatile)
}

// repeatsUneditedRead reports whether a read runs again only because earlier work does. Its arguments may still differ,
// for example by a new session token.
func (w *pastWork) repeatsUneditedRead(pc pastCall) bool {
	isEdited := w.edited && w.compareArguments(pc) == identity.Different
	return !isEdited && !w.failedCheckUses(pc.node, pc.host)
}

// wouldPassOnOwnValue reports whether an answer that fails its checksum may be the run's own work, and would become an
// argument of a change. A task that restores a saved value would then write the temporary value.
func (w *pastWork) wouldPassOnOwnValue(ctx context.Context, pc pastCall, present cty.Value) bool {
	n := pc.node
	if pc.recorded.Checksums[pc.call.item] == "" {
		return false // Nothing proves that the answer has changed.
	}
	// A volatile read, or one with other arguments, is expected to give another answer.
	if footprintOf(pc.call.args).Volatile || w.compareArguments(pc) == identity.Different {
		return false
	}
	isInBlock := len(n.place) > 0
	if n.task.OnFailure != Stop || isInBlock { // The run would go on after a refusal, but not after a question.
		return false
	}
	if atStop := w.Checks[pc.work()].Checksum; atStop != "" && atStop != w.e.checksumOf(n, present) {
		return false // Somebody else has changed the value since.
	}
	writesValue := func(dependent *node) bool {
		isLoop := dependent.task.Items != nil || dependent.task.LoopItem != nil // A list of remaining work is expected to shrink.
		return !isLoop && dependent.footprint(nil).Writes != traits.Nothing && w.b.argumentsUseResults(dependent)
	}
	return slices.ContainsFunc(w.b.usersOf(n), writesValue) && w.isStableAnswer(ctx, pc, w.b.answerDigest(n, present))
}
