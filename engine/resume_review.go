package engine

import (
	"context"
	"strconv"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a run writes app.conf and then fails, and that somebody repairs the file by hand. The journal cannot show that
// repair. So the plan of a resume first decides from the journal, and then reviews the decision against the host. If the host
// has changed, the decision becomes a question: continue, or start over? Once the user has chosen, the plan is made again, and
// the same code applies the choice.
//
// A call is a task (node) evaluated for one host and item, and a pastCall adds its entry in the journal. A read is a read-only
// call. An answer is always the output of a read, and never the user's choice.

// resumeCall decides how the plan resumes the call c of task n. Built-in tasks and hooks are not reviewed.
func (p *planner) resumeCall(ctx context.Context, n *node, c *call, s Scope) resumption {
	w := p.b.past
	if isNewRun := w == nil; isNewRun {
		return resumption{}
	}
	fromJournal := w.decideResumption(n, c, s, &p.fresh)
	isTrialPlan := p.weighs // It only finds out whether a host has work.
	isSkipped := c.skip != ""
	if isTrialPlan || !n.isUserTask() || isSkipped {
		return fromJournal
	}
	return p.reviewAgainstHost(ctx, w.pastCallOf(n, c, s), fromJournal)
}

// reviewAgainstHost returns fromJournal, unless it finds a reason to ask or to refuse. The first such reason decides.
func (p *planner) reviewAgainstHost(ctx context.Context, pc pastCall, fromJournal resumption) resumption {
	w := p.b.past
	hasArguments := pc.call.runs()          // false if the call can be evaluated only during the run
	personMayHaveActed := w.mayAsk(pc.node) // false if the resume only replays an unedited run after a crash

	// Has somebody changed or removed the file that the call has written?
	file := w.inspectFile(ctx, pc, fromJournal, &p.fresh)
	if hasArguments || file != fileUnknown {
		w.reviewed.Store(pc.work(), true) // The run reviews the other calls when it reaches them.
	}
	if file == fileChanged || (file == fileMissing && personMayHaveActed) {
		return w.decideOnFile(pc)
	}
	if !hasArguments {
		return fromJournal
	}

	// Is the call a read whose original answer is not stored here, and which now gives another answer?
	lost := w.recoverLostAnswer(ctx, pc, fromJournal)
	if lost.overwritten || w.hasOverwrittenSecret(ctx, pc, fromJournal.decision) {
		return w.refuseOverwrittenRead(pc, fromJournal)
	}
	if lost.AnswerChanged {
		return p.askAboutExternalChange(pc, fromJournal, lost)
	}
	if !personMayHaveActed {
		return fromJournal
	}

	// Would a finished command run again only because a task before it was added, or has to restore its work?
	if fromJournal.decision.Reason == resume.FollowsChange && w.isRepeatInDoubt(pc, &p.fresh) {
		return w.repeatOnlyIfChosen(pc, fromJournal)
	}
	return p.reviewEffectOfCall(ctx, pc, fromJournal)
}

// refuseOverwrittenRead refuses the resume, because the run itself has overwritten the value that it would need to read again.
func (w *pastWork) refuseOverwrittenRead(pc pastCall, r resumption) resumption {
	w.overwritten.Store(pc.work(), true)
	r.refusal = w.refuseIfOverwritten(pc.node, pc.call)
	return r
}

func (w *pastWork) repeatOnlyIfChosen(pc pastCall, repeat resumption) resumption {
	decision := w.askWhetherToRepeat(pc)
	if decision.Action != resume.StartOver {
		return w.skipCall(pc, decision)
	}
	repeat.decision = decision
	return repeat
}

// reviewEffectOfCall asks the user if a call's finished work is no longer in effect, or if its answer has changed.
func (p *planner) reviewEffectOfCall(ctx context.Context, pc pastCall, fromJournal resumption) resumption {
	w := p.b.past
	if pc.ranOnOtherHost() || !pc.node.isCheckable(pc.call) {
		return fromJournal // This host cannot show whether the work is in effect.
	}
	if fromJournal.decision.Reason == resume.OutputLost { // At most a digest of the old output is left to compare with.
		return p.askAboutExternalChange(pc, fromJournal, w.findExternalChangeByDigest(ctx, pc))
	}
	hasRun := fromJournal.decision.Reason == resume.Finished && fromJournal.result.Status != event.Skipped
	getsNewPlan := !fromJournal.skipped // That plan shows any difference by itself.
	if !hasRun || getsNewPlan {
		return fromJournal
	}
	return p.askAboutExternalChange(pc, fromJournal, w.findExternalChange(ctx, pc, fromJournal))
}

// externalChange describes how a finished call differs on the host now. The zero value means that it does not.
type externalChange struct {
	// History has the finding as input for resume.Decide, for example AnswerChanged or WorkReverted.
	resume.History
	// oldValue and newValue are shown in the question.
	oldValue, newValue string
	// repeatsRead says that the read or check is made again after the choice.
	repeatsRead bool
	// keepsOld says that the choice to continue uses the old value, because the run itself may have overwritten it.
	keepsOld bool
	// oldLost says that the old value is not available, so both choices use the new one.
	oldLost bool
	// overwritten says that the old value is lost because the run itself has replaced it, so the resume must refuse.
	overwritten bool
}

// askAboutExternalChange turns a change into a question, or applies the user's choice if there already is one. It returns
// fromJournal if the change does not matter.
func (p *planner) askAboutExternalChange(pc pastCall, fromJournal resumption, change externalChange) resumption {
	w := p.b.past
	facts := change.History
	facts.Finished = true // Only finished calls get here.
	question := decisionWithoutChoice(facts).Reason
	label := w.labelOfExternalChange(pc, change)
	decision := w.decideWithChoice(pc, facts, questionLabels{question: label}) // This records a new choice.
	if changeMatters := decision.Reason != resume.Finished; changeMatters {
		return p.resumptionAfterChange(pc, decision, change)
	}
	// A changed answer may matter only together with another one. Suppose that two reads, a and b, have both become true, and a
	// task runs if "a && b". The user was asked only about b. The run needs both new answers, so record the choice for a too.
	if userHasChosen := w.engine.cfg.OnDoubt != resume.NoChoice; userHasChosen && change.repeatsRead {
		decision.Reason = resume.AnswerChanged
		w.addChoice(progress.Choice{Work: pc.work(), Decision: decision, Label: label})
		return p.resumptionAfterChange(pc, decision, change)
	}
	return fromJournal
}

// labelOfExternalChange identifies one occurrence of a question. The user is asked again only when the label differs.
func (w *pastWork) labelOfExternalChange(pc pastCall, change externalChange) string {
	if change.repeatsRead {
		return repeatedReadPrefix + strconv.Itoa(pc.recorded.End) // It differs once the read has run again.
	}
	return strconv.Itoa(w.CheckCount[pc.work()]) // It differs once the run has stopped again, and has checked the call.
}

// resumptionAfterChange computes the resumption anew, because a choice may just have been recorded. It then adds what the plan
// shows to the user.
func (p *planner) resumptionAfterChange(pc pastCall, decision resume.Decision, change externalChange) resumption {
	r := p.b.past.decideResumption(pc.node, pc.call, pc.scope, &p.fresh)
	r.decision = decision
	r.oldValue = change.oldValue
	r.newValue = change.newValue
	r.oldLost = change.oldLost
	r.keepsOld = change.keepsOld && decision.Action != resume.StartOver
	r.assumedCause = nil // What the host has shown replaces the journal's guess at a cause.
	return r
}
