package engine

import (
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that a run creates a VM, executes a command, and then fails. The resume simply plans the VM's task again, because a
// module for Proxmox VE objects can see that its work is done. It skips the command, because the journal says that it has run.
//
// This file makes that decision for one call: a task (node) evaluated for one host and for_each item. A pastCall is a call
// together with its entry in the journal. No host is read here. The planner does that afterwards, in resume_review.go.

// resumption says how to resume a call. The zero value means that the call is planned as in a new run.
type resumption struct {
	// decision is the action (skip, retry, start over or ask) and its reason.
	decision resume.Decision
	// refusal, if set, is why this process cannot resume the run at all.
	refusal error
	// retriedTask names the failed task whose retry may revert the call, for the question to the user.
	retriedTask string

	// These fields keep work from running again.

	// skipped says that the call is neither planned nor run.
	skipped bool
	// isAlreadyMade reports whether the planned command with this change ID has already run. It may be nil.
	isAlreadyMade func(id string) bool
	// replayedFailure is the call's old failure, if that is reported again in place of a retry.
	replayedFailure *replayedError

	// These fields determine what later tasks see.

	// result is the result that the call had, as far as it is known.
	result HostResult
	// ranUnchanged says that the command has run, but its changed_when was false.
	ranUnchanged bool
	// ownAnswerDigest is, for a read that runs again, the digest of its output when the run stopped. Suppose that the read printed
	// "on", and a later task set "off". If the read now prints "off", the digest shows that the run itself is the cause, so later
	// tasks get the original "on".
	ownAnswerDigest string

	// external is how the call differs on the host now.
	external externalChange
	// assumedCause is a later change of this run that may have altered the call's work, or nil.
	assumedCause *certainty.Change
}

// decideResumption decides how to resume a call. fresh lists the tasks that make new changes in this resume. If a
// configuration file is written again, for example, a finished command after it may have to run again too.
func (w *pastWork) decideResumption(n *node, c *call, s Scope, fresh *freshChanges) resumption {
	if isNewRun := w == nil; isNewRun {
		return resumption{}
	}
	// Most hooks run again, because their effect, such as silenced alerts, may be gone.
	if w.book.repeatsOnResume(n) {
		return resumption{}
	}
	pc := w.pastCallOf(n, c, s)
	if w.skipsByChoice(n, c.host) {
		return resumption{decision: chosenSkip, skipped: true, result: HostResult{Status: event.Skipped}}
	}
	// A finished call stays finished if its arguments need an output that is lost, such as a secret.
	if w.skipConsumerOfLostOutput(pc) {
		return resumption{skipped: true, result: w.recordedResult(pc)}
	}
	if r, applies := w.resumeTemporaryChange(pc); applies {
		return r
	}
	// The general modules are those that are not specific to Proxmox VE, such as command and file.
	if n.usesGeneralModule() {
		return w.resumeCommandOrFile(pc, fresh)
	}
	return w.resumeProxmoxTask(pc, fresh)
}

// resumeProxmoxTask handles the modules for Proxmox VE, and the site modules, which are written in Lua. It normally lets
// the task be planned again. The exception is a task whose outcome the runbook has already handled, as when a rescue
// section has run after its failure. resumeInBlock replays that outcome, unless the user has edited the runbook or starts
// over.
func (w *pastWork) resumeProxmoxTask(pc pastCall, fresh *freshChanges) resumption {
	isFinishedFollowUp := pc.node.isUserTask() && pc.node.hasFollowUpSources() && pc.recorded.IsDone() && pc.hasMadeChange()
	if w.book.scripted && isFinishedFollowUp && !pc.node.outputsUsed() && !w.followsNewChange(pc, fresh) {
		return w.skipCall(pc, decisionForFinishedWork) // A called runbook makes each follow-up once.
	}
	if w.engine.cfg.Edited || w.callStartsOver(pc) {
		return resumption{}
	}
	r, isHandled := w.resumeInBlock(pc, fresh) // If isHandled is false, r does not skip the call.
	if isHandled || !pc.node.usesSiteModule() {
		return r
	}
	// A site module lists an imperative change, such as sending a message, in every plan. Only the journal shows that the
	// change was already made. Such a change is skipped, unless it is due again, or a later block or task has failed and the
	// cleanup after that failure may have reverted the change.
	isDueAgain := w.runbookEdited || w.followsNewChange(pc, fresh) || w.hasFailedAssertionOn(pc.node, pc.host)
	mayBeCleanedUp := w.failedBlockAfter(pc) != "" || w.failedTaskAfter(pc) != ""
	if !isDueAgain && !mayBeCleanedUp {
		r.isAlreadyMade = func(changeID string) bool { return w.isChangeAlreadyMade(pc, changeID) }
	}
	return r
}

// resumeCommandOrFile decides by what the journal says about the call. resumeByJournal has the detailed rules.
func (w *pastWork) resumeCommandOrFile(pc pastCall, fresh *freshChanges) resumption {
	// Somebody has changed the call's file by hand, and the user has chosen to keep that version.
	if w.keepsFile(pc, fresh) {
		return w.skipCall(pc, resume.Decision{Action: resume.Skip, Reason: resume.WorkReverted})
	}
	r := w.resumeByJournal(pc, fresh)
	// The journal knows the items of a loop by position, so it misleads if another item has moved into this one's place.
	if moved := w.refuseIfLoopItemMoved(pc, r.decision); moved != nil {
		return resumption{refusal: moved}
	}
	// A rolling block skips the hosts that it has finished. If a command runs again on such a host, the block must visit it again.
	if w.reopensHost(pc, r.decision, fresh) {
		w.reopened.add(blockHost{pc.node.block, pc.call.host})
	}
	return r
}

// decisionWithoutChoice returns the decision that follows from the facts before the user has been asked.
func decisionWithoutChoice(facts resume.History) resume.Decision {
	return resume.Decide(facts, resume.NoChoice)
}

// repeatOrSkipCall repeats a call if the decision is to start over. Otherwise it skips the call, also while a question is open.
func (w *pastWork) repeatOrSkipCall(pc pastCall, decision resume.Decision) resumption {
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	return w.skipCall(pc, decision)
}

// skipCall leaves a call finished, and gives later tasks its recorded result.
func (w *pastWork) skipCall(pc pastCall, decision resume.Decision) resumption {
	return resumption{decision: decision, skipped: true, result: w.recordedResult(pc)}
}

// repeatCall lets a call be planned as in a new run. If it made a change before the resume, later tasks still see it as
// changed.
func (w *pastWork) repeatCall(pc pastCall, decision resume.Decision) resumption {
	r := w.loadRecordedResult(pc)
	r.decision = decision
	followsEarlierTask := decision.Reason == resume.FollowsChange
	hasOriginalOutput := r.result.Outputs != cty.NilVal
	if followsEarlierTask && hasOriginalOutput && w.isUnchangedRead(pc) {
		outputWhenRunStopped := w.lastCheckedAnswer(pc)
		r.ownAnswerDigest = outputWhenRunStopped.Digest
	}
	return r
}

// loadRecordedResult returns a resumption that has the call's earlier result, if any, and no decision yet.
func (w *pastWork) loadRecordedResult(pc pastCall) resumption {
	if pc.hasNoRecord() {
		return resumption{}
	}
	return resumption{
		result:  w.recordedResult(pc),
		refusal: w.refuseIfConditionFlipped(pc),
	}
}

// isUnchangedRead reports whether a call is a read-only command with its original arguments, on whose output no assertion
// has failed.
func (w *pastWork) isUnchangedRead(pc pastCall) bool {
	return pc.isRead() && w.compareArguments(pc) == identity.Same && !w.hasFailedAssertionOn(pc.node, pc.host)
}

// hasAlreadyRun reports whether a call's new plan has only commands or restarts that have already run. The engine then drops those
// changes, and sets target.madeBefore.
func (r resumption) hasAlreadyRun(changes []module.Change) bool {
	if r.isAlreadyMade == nil || len(changes) == 0 {
		return false
	}
	for _, c := range changes {
		isCommand := c.Imperative && !c.Asks // A question to the user is asked again.
		if !isCommand || !r.isAlreadyMade(c.ID) {
			return false
		}
	}
	return true
}

// countsAsChangedEarlier reports whether later tasks see the task as changed, because of an earlier process of the run.
func (t *target) countsAsChangedEarlier() bool {
	commandHasRun := t.madeBefore
	return t.resumed.result.Changed || (commandHasRun && !t.resumed.ranUnchanged)
}

func (n *node) refuseResume(host, saw, want, fix string) *module.Refusal {
	return &module.Refusal{Host: host, Gate: "resume task " + n.task.Name, Saw: saw, Want: want, Fix: fix}
}
