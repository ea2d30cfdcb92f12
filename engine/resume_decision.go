package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that a run creates a VM, executes a command, and then fails. The resume simply plans the VM's task again, because a
// module for Proxmox VE objects can see that its work is done. It skips the command, because the journal says that it has run.
//
// This file makes that decision for one call. No host is read here: resume_review.go does that afterwards. A call of a
// general-purpose module goes through three stages:
//
//  1. Facts: what the journal says about the call, such as "finished" or "edited".
//  2. Decision: the action and reason that the plan shows, from resume.Decide ("the table"). In doubt, the user makes a choice.
//  3. Resumption: what the engine does. skipCall leaves the call out, and gives later tasks its recorded result. repeatCall
//     plans the call as in a new run, which changes nothing if, for example, a file is already correct.
//
// Suppose that a lua task mounts a disk and registers the undo "unmount", and that a later command takes a backup. If the undo has
// begun, a resume must mount the disk again. If the undo has not begun, an automatic takeover skips both tasks. It inherits the
// undo from the journal, and runs or discards it when the work ends.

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

// resumeDecider turns the facts about a call into a resumption. The plan and the run both ask it.
type resumeDecider struct{ *pastWork }

// decideResumption decides how to resume a call. fresh lists the tasks that make new changes in this resume. If a
// configuration file is written again, for example, a finished command after it may have to run again too.
func (w resumeDecider) decideResumption(n *node, c *call, s Scope, fresh *freshChanges) resumption {
	if isNewRun := w.pastWork == nil; isNewRun {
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
func (w resumeDecider) resumeProxmoxTask(pc pastCall, fresh *freshChanges) resumption {
	isFinishedFollowUp := pc.node.isUserTask() && pc.node.hasFollowUpSources() && pc.recorded.IsDone() && pc.hasMadeChange()
	if w.book.scripted && isFinishedFollowUp && !pc.node.outputsUsed() && !w.followsNewChange(pc, fresh) {
		return w.skipCall(pc, decisionForFinishedWork) // A called runbook makes each follow-up once.
	}
	if w.engine.cfg.Edited || w.choices.callStartsOver(pc) {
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
	mayBeCleanedUp := preparationFinder{w.pastWork}.failedBlockAfter(pc) != "" || preparationFinder{w.pastWork}.failedTaskAfter(pc) != ""
	if !isDueAgain && !mayBeCleanedUp {
		r.isAlreadyMade = func(changeID string) bool { return w.isChangeAlreadyMade(pc, changeID) }
	}
	return r
}

// resumeCommandOrFile decides by what the journal says about the call. resumeByJournal has the detailed rules.
func (w resumeDecider) resumeCommandOrFile(pc pastCall, fresh *freshChanges) resumption {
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
func (w resumeDecider) repeatOrSkipCall(pc pastCall, decision resume.Decision) resumption {
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	return w.skipCall(pc, decision)
}

// skipCall leaves a call finished, and gives later tasks its recorded result.
func (w resumeDecider) skipCall(pc pastCall, decision resume.Decision) resumption {
	return resumption{decision: decision, skipped: true, result: w.recordedResult(pc)}
}

// repeatCall lets a call be planned as in a new run. If it made a change before the resume, later tasks still see it as
// changed.
func (w resumeDecider) repeatCall(pc pastCall, decision resume.Decision) resumption {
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
func (w resumeDecider) loadRecordedResult(pc pastCall) resumption {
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

// resumeByJournal handles three exceptions, and leaves all other calls to the table. fresh has the tasks that make new changes
// during this resume.
func (w resumeDecider) resumeByJournal(pc pastCall, fresh *freshChanges) resumption {
	// The user has already chosen to start this call over, or has made a choice that needs this read or check again.
	if choice := w.choices.choiceAboutCall(pc); choice.Action == resume.StartOver || choiceRepeatsRead(choice) {
		return w.repeatCall(pc, choice.Decision)
	}
	// The user has declined to repeat the command, or the command may have run under another task name.
	facts := factFinder{w.pastWork}.collectFacts(pc, fresh)
	if decision, applies := w.preventUnwantedRepeat(pc, facts.History); applies {
		return w.repeatOrSkipCall(pc, decision)
	}
	// The call has other arguments now, but is still the same work.
	if r, applies := w.resumeWithOtherArguments(pc, facts.History); applies {
		return r
	}
	return w.resumeByTable(pc, facts, fresh)
}

// resumeWithOtherArguments handles a call whose arguments differ although the user has not edited the call itself.
func (w resumeDecider) resumeWithOtherArguments(pc pastCall, facts resume.History) (_ resumption, applies bool) {
	// After a new change by an earlier task, or after the cleanup of its block, the call is due whatever its arguments are.
	if facts.FollowsChange || facts.CleanedUp {
		return resumption{}, false
	}
	// The call is "install VERSION", and the read-only command that supplies VERSION now prints v2 instead of v1.
	choice, usesNewAnswer := w.choices.choiceAboutUsedRead(pc.node, pc.host, pc.recorded.LastChange)
	if usesNewAnswer && facts.Finished && w.isSameItemWithOtherArguments(pc) {
		return w.resumeWithNewAnswer(pc, choice), true
	}
	// The for_each has changed from ["a", "b"] to ["b"]. Item 0 looks edited, but "b" has already run as item 1.
	if facts.Edited {
		if result, hasMoved := w.resultOfMovedItem(pc); hasMoved {
			return resumption{decision: decisionForFinishedWork, skipped: true, result: result}, true
		}
	}
	return resumption{}, false
}

func (w resumeDecider) isSameItemWithOtherArguments(pc pastCall) bool {
	return pc.call.known() && !w.loopListMayHaveShifted(pc) && w.compareArguments(pc) != identity.Same
}

// resumeWithNewAnswer lets the user's choice about the new output (v2) decide whether the call changes the host a second time.
func (w resumeDecider) resumeWithNewAnswer(pc pastCall, choice progress.Choice) resumption {
	_, hasRecordedArguments := pc.recorded.Identities[pc.call.item] // They are recorded even if there was nothing to change.
	hasRun := hasRecordedArguments || pc.hasMadeChange()
	changesHost := pc.node.affectsLaterTasks() && !pc.isRead()
	switch {
	case !changesHost || !hasRun:
		// The call cannot make a second change, so it is planned again whatever the choice. The plan lists it as finished work.
		return w.repeatCall(pc, decisionForFinishedWork)
	case choice.Action == resume.Skip:
		return w.skipCall(pc, choice.Decision)
	}
	return w.repeatCall(pc, choice.Decision)
}

// resumeByTable follows the decision of the table, or the user's choice if the table is in doubt.
func (w resumeDecider) resumeByTable(pc pastCall, facts callFacts, fresh *freshChanges) resumption {
	// An earlier resume may have asked the same question. Its choice to continue still applies if it was stored with the same
	// doubt ID. For an edit, the ID is the digest of the new arguments, so a second edit raises the question again.
	reason := decisionWithoutChoice(facts.History).Reason
	decision := w.choices.decideWithChoice(pc, facts.History, facts.doubtIDs[reason])
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	// On a finished host, or for a command that has succeeded, an edit takes effect only if the user chooses to start over.
	if decision.Reason == resume.EditOfFinishedHost || decision.Reason == resume.EditedCommand {
		return w.skipCall(pc, decision)
	}
	r := w.resumeFromRecord(pc, facts.History, decision, fresh)
	r.decision = cmp.Or(r.decision, decision) // The table's decision is the default.
	r.retriedTask = facts.retriedTask
	return r
}

// resumeFromRecord keeps the progress that the journal has for a call, unless that record is out of date. An unfinished call
// can continue from its record, but an edited call must begin anew. The table says "retry" for both, so the facts decide here.
func (w resumeDecider) resumeFromRecord(pc pastCall, facts resume.History, decision resume.Decision, fresh *freshChanges) resumption {
	// An edit, or a choice to start over, makes every record out of date.
	followsEdit := w.runbookEdited && facts.FollowsChange
	if facts.Edited || followsEdit || w.choices.callStartsOver(pc) {
		return w.repeatCall(pc, decision)
	}
	if !facts.FollowsChange && w.staysSkipped(pc) {
		return w.skipCall(pc, decision)
	}
	// Otherwise the rules of blocks come first. For example, a failure that has led into a rescue section stays a failure.
	if r, decided := w.resumeInBlock(pc, fresh); decided {
		return r
	}
	if facts.FollowsChange {
		return w.repeatCall(pc, decision)
	}
	return w.reuseResult(pc)
}

// staysSkipped reports whether a host had skipped a task, and has ended its turn in a rolling block. A condition such as
// any_changed covers only the hosts so far, so the results of later hosts must not make it true.
func (w resumeDecider) staysSkipped(pc pastCall) bool {
	n := pc.node
	wasSkipped := pc.recorded.Ending == progress.Skipped && pc.recorded.LastChange == 0
	if !wasSkipped || pc.call.skip != "" || w.runbookEdited || n.once() {
		return false
	}
	isInSameBlock := func(path string) bool {
		source := w.book.byPath(path)
		return source != nil && n.sharesRollingBlockWith(source)
	}
	if !slices.ContainsFunc(slices.Concat(n.task.Follows, n.task.Handles), isInSameBlock) {
		return false
	}
	turn := w.engine.cfg.Past.Terms.Of(n.block.Name, pc.host)
	hasFailed := func(m *node) bool { return w.progressOf(m, pc.host).Failure != "" }
	awaitsFailure := n.isRescueTask() && !slices.ContainsFunc(w.tasksOfBlock[n.handlingBlocks.Outermost()], hasFailed)
	return turn.Started && !turn.Open && !awaitsFailure
}

// resumeTemporaryChange treats the work of pc, a task on one host and for_each item, as reverted if its undo has begun, or if
// alwaysRedoesTemporaryChange says so. Otherwise applies is false, and the caller uses the ordinary rules of a resume.
func (w resumeDecider) resumeTemporaryChange(pc pastCall) (_ resumption, applies bool) {
	_, isUndone := pc.recorded.UndoneItems[pc.call.item]
	if isUndone || w.alwaysRedoesTemporaryChange(pc.node) {
		return resumption{decision: decisionWithoutChoice(resume.History{Finished: pc.recorded.IsDone(), Undone: true})}, true
	}
	return resumption{}, false
}

// alwaysRedoesTemporaryChange reports whether task n has registered an undo (w.Temporary), and is planned again even if that undo
// has not run. Any one of these reasons is enough:
//   - The change can end without a trace in the journal, for example by expiring (w.MayHaveEnded).
//   - A person resumes the run, and may have reverted the change by hand.
//   - The task uses a module for Proxmox VE, such as the drain, which reads the host and plans only what is missing. A
//     general-purpose module, such as lua, might instead make its change twice.
func (w *pastWork) alwaysRedoesTemporaryChange(n *node) bool {
	mayBeUndoneByHand := !w.engine.cfg.Unattended // pxrun prints the commands of pending undos for the admin.
	return w.MayHaveEnded[n.task.Path] || (w.Temporary[n.task.Path] && (mayBeUndoneByHand || !n.usesGeneralModule()))
}
