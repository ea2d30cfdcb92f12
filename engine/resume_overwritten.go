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
// The parameter read is a task on one host, with its entry in the journal. Its answer is its output.

// hasOverwrittenSecret reports whether a read would now return a value that the run itself has written. Four things must hold.
func (w *pastWork) hasOverwrittenSecret(ctx context.Context, read pastCall, decision resume.Decision) bool {
	if !read.isRead() || read.footprint().Volatile || read.ranOnOtherHost() {
		return false
	}
	// 1. The read runs again, later tasks expect its original answer, and the digest of that answer is known.
	expectsSameAnswer := w.mustReproduceAnswer(read, decision)
	originalDigest := w.originalAnswerDigest(read)
	if !expectsSameAnswer || originalDigest == "" {
		return false
	}
	// 2. The run has changed something after the read.
	changedHostThatUsesAnswer := w.hasChangeAfter(read, (*node).affectsLaterTasks)
	mayHaveChangedMachineOfRead := w.mayHaveOverwritten(read) // This includes delegated and interrupted changes.
	if !changedHostThatUsesAnswer && !mayHaveChangedMachineOfRead {
		return false
	}
	// 3. The read still succeeds.
	now := w.checkNow(ctx, read)
	if now.state != progress.Intact {
		return false
	}
	// 4. The answer differs from the original, and only the run explains that. The other explanations are that somebody has
	// changed the value since the run stopped, or that the read gives a new answer every time.
	presentDigest := w.book.answerDigest(read.node, now.outputs)
	digestAtStop := w.answerAtStop(read).Digest // "" if none was recorded
	changedSinceStop := digestAtStop != "" && digestAtStop != presentDigest
	return presentDigest != originalDigest && !changedSinceStop && w.isStableAnswer(ctx, read, presentDigest)
}

// mustReproduceAnswer reports whether later tasks expect the original answer. That depends on why the read runs again.
func (w *pastWork) mustReproduceAnswer(read pastCall, decision resume.Decision) bool {
	switch decision.Reason {
	case resume.OutputLost: // The answer was not stored. Remaining tasks may need it, and so do tasks that start over.
		return w.needsOutput(read.node, read.host) || w.engine.cfg.OnDoubt == resume.ChoiceStartOver
	case resume.FollowsChange: // The read runs again only because an earlier task does.
		return w.isUnchangedRead(read)
	case resume.Failed: // A refused read is recorded as failed. The next resume retries it, and must refuse it again.
		return read.recorded.Ending == progress.Failed && w.compareArguments(read) != identity.Different
	default:
		return false
	}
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
