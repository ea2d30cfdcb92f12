package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a runbook reads a secret setting, replaces it with a temporary value, and restores it at the end. Only a
// digest of the secret is stored. If the run stops in the middle, a resume would read the temporary value, and "restore"
// that. Neither continuing nor starting over is correct, so this file detects the case and refuses the resume.
//
// A read is a read-only task, and its answer is its output. A pastCall is a task on one host, with its recorded progress.

// hasOverwrittenSecret reports whether a read would now return a value that the run itself has written. Four things must hold.
func (w *pastWork) hasOverwrittenSecret(ctx context.Context, pc pastCall, decision resume.Decision) bool {
	if !pc.isRead() || pc.footprint().Volatile || pc.ranOnOtherHost() {
		return false
	}
	// 1. The read runs again, and should give the same answer as the first time. The digest of that answer is known.
	isRepeated := w.mustReproduceAnswer(pc, decision)
	first := w.originalAnswerDigest(pc)
	if !isRepeated || first == "" {
		return false
	}
	// 2. The run has changed something after the read.
	changedHostThatUsesAnswer := w.hasChangeAfter(pc, (*node).affectsLaterTasks)
	mayHaveChangedMachineOfRead := w.mayHaveOverwritten(pc) // This includes delegated and interrupted changes.
	if !changedHostThatUsesAnswer && !mayHaveChangedMachineOfRead {
		return false
	}
	// 3. The read still succeeds.
	now := w.checkNow(ctx, pc)
	if now.state != progress.Intact {
		return false
	}
	// 4. Its answer differs, and has neither been changed since the run stopped, nor changes by itself.
	present := w.book.answerDigest(pc.node, now.outputs)
	atStop := w.answerAtStop(pc).Digest // "" if none was recorded
	changedByPerson := atStop != "" && atStop != present
	return present != first && !changedByPerson && w.isStableAnswer(ctx, pc, present)
}

// mustReproduceAnswer reports whether the decision repeats the same read as before, so that later tasks expect its first answer.
func (w *pastWork) mustReproduceAnswer(pc pastCall, decision resume.Decision) bool {
	switch decision.Reason {
	case resume.OutputLost: // Remaining tasks need the answer, or finished ones will need it because they start over.
		return w.needsOutput(pc.node, pc.host) || w.engine.cfg.OnDoubt == resume.ChoiceStartOver
	case resume.FollowsChange: // The read runs again only because an earlier task does.
		return w.isUnchangedRead(pc)
	case resume.Failed: // The failure may be this file's refusal in an earlier resume, which a retry must not get around.
		return pc.recorded.Ending == progress.Failed && w.compareArguments(pc) != identity.Different
	default:
		return false
	}
}

// isStableAnswer reads once more, and reports whether the answer still has the given digest. A command that prints a new token
// every time is not stable. A read that fails counts as stable, because only a proven variation may lift the refusal.
func (w *pastWork) isStableAnswer(ctx context.Context, pc pastCall, digest string) bool {
	machine := pc.node.actsOn(w.book, pc.host).Name
	w.engine.links.forgetReads(func(host string) bool { return host == machine })
	again := w.checkNow(ctx, pc)
	return again.state != progress.Intact || w.book.answerDigest(pc.node, again.outputs) == digest
}

// refuseIfOverwritten returns the refusal for a read that the plan has recorded as overwritten, or nil for any other call.
func (w *pastWork) refuseIfOverwritten(n *node, c *call) error {
	if !w.overwrittenReads.has(progress.Work{Step: n.task.Path, Host: c.host, Item: c.item}) {
		return nil
	}
	return safeguardError{&module.Refusal{
		Host: c.host, Gate: "resume task " + n.task.Name,
		Saw: "the task now reads a different value, which the run itself may have written. " +
			"The first value is not available, because it may be secret or is stored on another controller",
		Want: "the value that the task read first",
		Fix:  "restore that value on the host, or resume on the controller that has it. If the present value is correct, start a new run",
	}}
}
