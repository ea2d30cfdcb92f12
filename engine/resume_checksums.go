package engine

import (
	"context"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/zclconf/go-cty/cty"
)

// The output (answer) of a read-only task is stored only on the controller that ran it. Another controller that
// resumes the run must repeat the read, and may then see the run's own changes. A checksum in the journal shows
// whether the new output equals the original.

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
	machine := pc.n.actsOn(w.b, pc.c.host).Name
	isLater := func(change *certainty.Change) bool { return change.Task > pc.n.index }
	if w.changed.Affecting(pc.n.readerOf(machine, footprintOf(pc.c.args)), isLater) == nil {
		return found
	}
	now := w.e.checkCall(ctx, w.b, pc.n, pc.c)
	isConfirmed := now.outputs != cty.NilVal && w.e.checksumOf(pc.n, now.outputs) == pc.t.Checksums[pc.c.item]
	if isConfirmed || w.e.links.failed(machine) { // the plan reports an unreachable host
		return found
	}
	found.AnswerChanged = true
	found.readsAgain = true
	found.oldValue = w.showAnswer(pc, cty.NilVal)
	found.newValue = "does not pass"
	if now.state == progress.Intact {
		found.newValue = w.showAnswer(pc, now.outputs)
	}
	return found
}

// needsLostAnswer reports whether a finished read is made again for later tasks, and nothing about its answer is stored here.
func (w *pastWork) needsLostAnswer(pc pastCall, r resumption) bool {
	n := pc.n
	if f := footprintOf(pc.c.args); !isRead(f) || f.Volatile || r.result.Outputs != cty.NilVal {
		return false
	}
	isNeeded := false
	switch r.decision.Reason {
	case resume.OutputLost:
		isNeeded = w.needsOutput(n, pc.host)
	case resume.FollowsChange:
		hadAnswer := n.outputsUsed() && pc.t.Ending == progress.Completed
		isNeeded = hadAnswer && w.isUnchangedRead(pc) && !w.startsOver(n, pc.host, pc.t.Latest())
	default:
	}
	return isNeeded && w.e.loadStored(n, approvedKey{n.task.Path, pc.host, pc.c.item}).Answer == ""
}
