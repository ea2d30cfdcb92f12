package engine

import (
	"context"
	"strconv"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
)

// Suppose that a run writes app.conf and then fails, and that somebody repairs the file by hand. The journal cannot show that
// repair. So the plan of a resume first decides from the journal whether to skip or repeat each call, and then reviews that
// decision. The review looks for four things, and the first one that it finds decides:
//
//  1. Somebody has changed or removed the file that the call has written.
//  2. The call is a read whose original output is lost, and reading again gives another output.
//  3. The call is a finished command that would run again only because a task before it makes a new change. That other task
//     was added to the runbook, or restores a state that it had already set. The command may have nothing to do with it.
//  4. The call's finished work is no longer in effect, or its output has changed.
//
// The user is then normally asked whether to continue or to start over. Nothing here waits for input: the first plan contains the
// question, and the plan is made again with the choice in cfg.OnDoubt. In names, "answer" means the output of a read, and never
// the user's choice.
//
// The plan cannot check a file whose path comes from a command that has to run again, so the run checks it just before the task
// acts. A run cannot ask this question. It refuses the task, and records a "late doubt", about which the next resume asks.

// hostReview compares finished calls with their hosts. It leaves files, answers and repeats to fileReview, answerReview and repeatReview.
type hostReview struct {
	*pastWork
	reviewed         syncSet[progress.Work] // the calls that have been compared, by the plan or else by the run
	overwrittenReads syncSet[progress.Work] // the reads that cannot be repeated, as of a password that the run has since replaced
}

// resumeCall decides how the plan resumes the call c of task n. Built-in tasks and hooks are not reviewed.
func (p *planner) resumeCall(ctx context.Context, n *node, c *call, s Scope) resumption {
	if !p.b.resumesByJournal() {
		return p.e.resumeInScript(ctx, p.b, n, c)
	}
	w := p.b.past
	if isNewRun := w == nil; isNewRun {
		return resumption{}
	}
	fromJournal := resumeDecider{w}.decideResumption(n, c, s, &p.fresh)
	isSkipped := c.skip != "" // The runbook itself excludes the call, for example with a false "when".
	if p.onlyLooksForWork() || !n.isUserTask() || isSkipped {
		return fromJournal
	}
	return p.reviewAgainstHost(ctx, w.pastCallOf(n, c, s), fromJournal)
}

// reviewAgainstHost returns fromJournal, unless it finds one of the four things.
func (p *planner) reviewAgainstHost(ctx context.Context, pc pastCall, fromJournal resumption) resumption {
	w := p.b.past
	hasArguments := pc.call.runs()          // false if the call can be evaluated only during the run
	personMayHaveActed := w.mayAsk(pc.node) // false if the resume only replays an unedited run after a crash

	// 1. The file. This is the only check that can work without the call's arguments.
	file := fileReview{w}.inspectFile(ctx, pc, fromJournal, &p.fresh)
	if canReviewNow := hasArguments || file != fileUnknown; canReviewNow {
		w.review.reviewed.add(pc.work()) // The run reviews the other calls when it reaches them.
	}
	if file == fileChanged || (file == fileMissing && personMayHaveActed) {
		return fileReview{w}.decideOnFile(pc)
	}
	if !hasArguments {
		return fromJournal
	}

	// 2. The lost output.
	lost := w.review.recheckLostAnswer(ctx, pc, fromJournal)
	if lost.overwritten {
		w.review.overwrittenReads.add(pc.work())
		fromJournal.refusal = w.review.refuseIfOverwritten(pc.node, pc.call)
		return fromJournal
	}
	if lost.AnswerChanged {
		return p.askAboutExternalChange(pc, fromJournal, lost)
	}
	if !personMayHaveActed {
		return fromJournal
	}

	// 3. The doubtful repeat.
	reason := fromJournal.decision.Reason
	if (reason == resume.FollowsChange || (reason == resume.Edited && w.isSucceededCommand(pc))) && w.repeats.isRepeatInDoubt(pc, &p.fresh) {
		return w.repeats.repeatOnlyIfChosen(pc, fromJournal)
	}

	// 4. The effect.
	return p.reviewEffectOfCall(ctx, pc, fromJournal)
}

// reviewEffectOfCall compares a finished call with the host, and asks the user if there is a difference.
func (p *planner) reviewEffectOfCall(ctx context.Context, pc pastCall, fromJournal resumption) resumption {
	w := p.b.past
	if pc.ranOnOtherHost() || !pc.node.isCheckable(pc.call) {
		return fromJournal // This host cannot show whether the work is in effect.
	}
	if fromJournal.decision.Reason == resume.OutputLost { // At most a digest of the old output is left to compare with.
		return p.askAboutExternalChange(pc, fromJournal, w.review.findExternalChangeByDigest(ctx, pc))
	}
	// The status is from before the resume. A call whose "when" was false then is finished too, but has no effect to check.
	hasRun := fromJournal.decision.Reason == resume.Finished && fromJournal.result.Status != event.Skipped
	// The field skipped is the decision of this resume. If it is false, the call is planned again, which shows any difference.
	getsNewPlan := !fromJournal.skipped
	if !hasRun || getsNewPlan {
		return fromJournal
	}
	return p.askAboutExternalChange(pc, fromJournal, w.review.findExternalChange(ctx, pc, fromJournal))
}

// findExternalChange checks a finished call again. r is the decision that the journal alone has led to. The zero result means
// that nothing has changed.
func (w *hostReview) findExternalChange(ctx context.Context, pc pastCall, r resumption) externalChange {
	stateAtStop := w.stateAtStop(pc.node, pc.work())
	now := w.checkNow(ctx, pc)
	if now.state == progress.Intact {
		if pc.isRead() { // It still passes, but may print something else.
			return w.answers.compareAnswers(ctx, pc, r.result.Outputs, now)
		}
		return externalChange{}
	}
	if pc.isRead() || pc.node.spec.Purpose == module.Check {
		return judgeFailingCheck(stateAtStop)
	}
	return w.judgeMissingWork(pc, r, stateAtStop, now.state)
}

// judgeFailingCheck handles a read or check that passed during the run, and no longer does.
func judgeFailingCheck(stateAtStop string) externalChange {
	found := externalChange{oldValue: "passed", newValue: "does not pass"}
	switch stateAtStop {
	case progress.Intact: // Somebody else is the cause, so ask the user, and then check again.
		found.AnswerChanged = true
		found.repeatsRead = true
	case progress.Altered: // The run itself is the cause, so later tasks keep the original result.
		found.keepsOld = true
	default: // Either may be the cause. Ask, and keep the original result if the user continues.
		found.AnswerChanged = true
		found.keepsOld = true
	}
	return found
}

// judgeMissingWork handles a finished change that is no longer in effect, or cannot be checked.
// r.assumedCause, if set, is a later change of the same run, such as a shell command, that may have reverted the work.
func (w *hostReview) judgeMissingWork(pc pastCall, r resumption, stateAtStop, stateNow string) (found externalChange) {
	if stateAtStop == progress.Intact { // The run left the work in effect, so somebody else has reverted it.
		found.WorkReverted = true
		return found
	}
	if laterTaskMayHaveReverted := r.assumedCause != nil; laterTaskMayHaveReverted {
		// Without a state from the stop, nothing shows whether it was that task or somebody else. So ask.
		found.WorkReverted = stateAtStop == stateUndetermined && stateNow == progress.Altered
		// For example, the work has started a service, and a failed block's cleanup has stopped it. The block's retry may need it.
		found.MayHavePrepared = preparationFinder{w.pastWork}.failedBlockAfter(pc) != ""
	}
	return found
}

// externalChange describes how a finished call differs on the host now. The zero value means that it does not.
type externalChange struct {
	// History has the finding as input for resume.Decide, for example AnswerChanged or WorkReverted.
	resume.History
	// oldValue and newValue are shown in the question.
	oldValue, newValue string
	// repeatsRead says that the read or check is made again after the choice.
	repeatsRead bool

	// The choice to continue normally uses the new value. These are the special cases.
	keepsOld    bool // The run itself may have overwritten the old value, so continuing uses the recorded one.
	oldLost     bool // The old value is not available, so both choices use the new one.
	overwritten bool // The old value is not available, and the run itself has replaced it, so the resume must refuse.
}

// askAboutExternalChange returns the question, or the result of the user's choice. There are three cases:
//
//  1. The change matters by itself. The user is asked about it, or has chosen already.
//  2. It is a new answer that raises no question, but the user has made a choice about another one. It is accepted too.
//  3. Otherwise fromJournal stands, which is the decision that was made without looking at the host.
func (p *planner) askAboutExternalChange(pc pastCall, fromJournal resumption, change externalChange) resumption {
	w := p.b.past
	change.Finished = true // Only finished calls get here.
	doubtID := w.review.doubtIDOfExternalChange(pc, change)
	decision := w.choices.decideWithChoice(pc, change.History, doubtID) // This also records a new choice.
	// The reason Finished means that nothing speaks against skipping the call.
	if changeMatters := decision.Reason != resume.Finished; changeMatters {
		return p.resumptionAfterChange(pc, decision, change)
	}
	if userHasChosen := w.engine.cfg.OnDoubt != resume.NoChoice; userHasChosen && change.repeatsRead {
		// If a task runs on "installed && enabled", the user may have been asked about only one read, but the run needs both.
		// Skip is how the choice to continue is stored. The read is still repeated, because of its doubt ID.
		accepted := w.choices.choose(pc, resume.Decision{Action: resume.Skip, Reason: resume.AnswerChanged}, doubtID)
		return p.resumptionAfterChange(pc, accepted, change)
	}
	return fromJournal
}

// doubtIDOfExternalChange returns an ID that tells this change from later changes of the same call. It is stored with the
// choice, as Choice.Occasion, and the user is not asked twice about one doubt ID.
//
// A read gets a new doubt ID each time it runs. Any other call gets one each time the run stops and checks that finished
// call.
func (w *hostReview) doubtIDOfExternalChange(pc pastCall, change externalChange) string {
	if change.repeatsRead {
		positionInJournal := pc.recorded.End
		return repeatedReadPrefix + strconv.Itoa(positionInJournal)
	}
	stopsThatCheckedCall := w.CheckCount[pc.work()]
	return strconv.Itoa(stopsThatCheckedCall)
}

// resumptionAfterChange computes the resumption anew, because a choice may just have been recorded. It then adds what the plan
// shows to the user.
func (p *planner) resumptionAfterChange(pc pastCall, decision resume.Decision, change externalChange) resumption {
	r := resumeDecider{p.b.past}.decideResumption(pc.node, pc.call, pc.scope, &p.fresh)
	r.decision = decision
	r.external = change
	r.assumedCause = nil // What the host has shown replaces the journal's guess at a cause.
	return r
}

// checkResumedCall returns the refusal of a call that must not run without a person's choice, or nil.
func (a *attempt) checkResumedCall(ctx context.Context, s Scope, resumed resumption) error {
	w := a.r.b.past
	if w == nil { // This is not a resume.
		return nil
	}
	pc := w.pastCallOf(a.n, a.call, s)
	if resumed.decision.Action == resume.Ask { // This doubt follows from the journal, so it needs no record of its own.
		return lateDoubtError(pc, "the task has finished earlier in this run, but may have to run again")
	}
	// Each call is reviewed once: by the plan, or else here at its first attempt.
	needsReview := w.review.reviewed.add(pc.work())
	if needsReview && a.n.isUserTask() && a.call.runs() {
		if err := a.r.reviewCallLate(ctx, pc, resumed); err != nil {
			return err
		}
	}
	return w.review.refuseIfOverwritten(a.n, a.call) // The plan or reviewCallLate may have added the call to w.review.overwrittenReads.
}

// reviewCallLate reads the host to look for three dangers, and acts on the first that it finds.
func (r *run) reviewCallLate(ctx context.Context, pc pastCall, resumed resumption) error {
	w := r.b.past
	switch lost := w.review.recheckLostAnswer(ctx, pc, resumed); {
	// The call writes a file that has changed since the call ran.
	case fileReview{w}.inspectFile(ctx, pc, resumed, &r.fresh) == fileChanged:
		r.recordLateDoubt(ctx, pc, resume.WorkReverted, fileReview{w}.doubtIDOfChangedFile(pc))
		return lateDoubtError(pc, "the task would overwrite a file that has changed since the task ran")

	// The call reads another value than it did at first, and this controller does not have the first value.
	case lost.AnswerChanged:
		// repeatedReadPrefix makes the next resume repeat the read, whether the user chooses to continue or to start over.
		r.recordLateDoubt(ctx, pc, resume.AnswerChanged, repeatedReadPrefix)
		return lateDoubtError(pc, "the run may have overwritten the value that the task read first, "+
			"and this controller does not have that value")

	// The call reads a secret, such as an old password, that the run has since replaced. The secret was not stored, so no choice
	// is safe and there is nothing to ask. checkResumedCall refuses every attempt of such a call.
	case lost.overwritten:
		w.review.overwrittenReads.add(pc.work())
	}
	return nil
}

// recordLateDoubt keeps the next resume from retrying the refused call like any other failure. The doubt ID identifies the
// question, and is stored with the user's choice.
func (r *run) recordLateDoubt(ctx context.Context, pc pastCall, reason resume.Reason, doubtID string) {
	doubt := progress.Choice{Work: pc.work(), Decision: resume.Decision{Action: resume.Ask, Reason: reason}, Occasion: doubtID}
	r.e.tell(ctx, "", "", progress.Chosen{LateDoubts: []progress.Choice{doubt}})
}

func lateDoubtError(pc pastCall, saw string) error {
	return safeguardError{pc.node.refuseResume(pc.call.host,
		saw,
		"a choice between continuing and starting over",
		"resume the run again, and answer the question",
	)}
}
