package engine

import (
	"context"
	"strconv"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// The journal cannot show what has happened on the hosts since the run stopped. The plan of a resume therefore first decides
// about each call (a task evaluated for one host and item) from the journal, and then reviews that decision against the host.
// The first of these findings replaces the decision:
//
//  1. Somebody has changed or removed the file that the call has written: ask the user.
//  2. The call is a read whose original output is lost, and the run itself has overwritten what it reads: refuse.
//  3. The call is such a read, and its output differs for another reason: ask.
//  4. The call is a finished command that would run again only because it follows added or restored work: ask.
//  5. The call's finished work is no longer in effect, or its output has changed: ask.
//
// To ask means to return a decision with the action resume.Ask, or with the user's choice if there already is one. In Go
// names, an "answer" is always the output of a read (a read-only task), and never that choice.

// externalChange describes how finished work has changed since the run stopped.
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
	// overwritten is finding 2.
	overwritten bool
}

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

// reviewAgainstHost looks for the findings in order. It returns r, the decision from the journal, if there is none.
func (p *planner) reviewAgainstHost(ctx context.Context, pc pastCall, r resumption) resumption {
	w := p.b.past
	hasArguments := pc.call.runs()          // false if the call can be evaluated only during the run
	personMayHaveActed := w.mayAsk(pc.node) // false if the resume only replays an unedited run after a crash

	file := w.inspectFile(ctx, pc, r, &p.fresh)
	if hasArguments || file != fileUnknown {
		w.reviewed.Store(pc.work(), true) // The run reviews the other calls when it reaches them: see resume_late.go.
	}
	if file == fileChanged || (file == fileMissing && personMayHaveActed) { // finding 1
		return w.decideOnFile(pc)
	}
	if !hasArguments {
		return r
	}

	// recoverLostAnswer reads again if the original output is on another controller, and hasOverwrittenSecret if it was secret.
	lost := w.recoverLostAnswer(ctx, pc, r)
	if lost.overwritten || w.hasOverwrittenSecret(ctx, pc, r.decision) { // finding 2
		w.overwritten.Store(pc.work(), true)
		r.refusal = w.refuseIfOverwritten(pc.node, pc.call)
		return r
	}
	if lost.AnswerChanged { // finding 3
		return p.decideOnExternalChange(pc, r, lost)
	}
	if !personMayHaveActed {
		return r
	}

	if r.decision.Reason == resume.FollowsChange && w.isRepeatInDoubt(pc, &p.fresh) { // finding 4
		r.decision = w.askWhetherToRepeat(pc)
		if r.decision.Action == resume.StartOver {
			return r
		}
		return w.skipCall(pc, r.decision)
	}
	return p.reviewEffectOfCall(ctx, pc, r)
}

// reviewEffectOfCall looks for finding 5.
func (p *planner) reviewEffectOfCall(ctx context.Context, pc pastCall, r resumption) resumption {
	w := p.b.past
	if pc.ranOnOtherHost() || !pc.node.isCheckable(pc.call) {
		return r // This host cannot show whether the work is in effect.
	}
	if r.decision.Reason == resume.OutputLost { // At most a digest of the old output is left to compare with.
		return p.decideOnExternalChange(pc, r, w.findExternalChangeByDigest(ctx, pc))
	}
	hasRun := r.decision.Reason == resume.Finished && r.result.Status != event.Skipped
	if hasRun && r.skipped { // A call that is not skipped gets a new plan, which shows any difference by itself.
		return p.decideOnExternalChange(pc, r, w.findExternalChange(ctx, pc, r))
	}
	return r
}

// decideOnExternalChange asks about what the host has shown. It returns r if that needs no question.
func (p *planner) decideOnExternalChange(pc pastCall, r resumption, found externalChange) resumption {
	w := p.b.past
	found.Finished = true // Only finished calls get here.
	reason := decisionWithoutChoice(found.History).Reason
	label := w.labelOfExternalChange(pc, found)
	// If that reason calls for a question, apply and record the user's choice about it.
	decision := w.decideWithChoice(pc, found.History, questionLabels{reason: label})
	if needsNoQuestion := decision.Reason == resume.Finished; needsNoQuestion {
		userHasChosen := w.engine.cfg.OnDoubt != resume.NoChoice
		if !found.repeatsRead || !userHasChosen {
			return r
		}
		// Suppose that two reads, a and b, have both become true, and a task runs if "a && b". The read a alters nothing by itself,
		// so the user was asked only about b. The run needs both new outputs, so record the choice for a too.
		decision.Reason = resume.AnswerChanged
		w.addChoice(progress.Choice{Work: pc.work(), Decision: decision, Label: label})
	}
	// r does not reflect a choice that was recorded above, so compute it again, and add what the plan shows to the user.
	r = w.decideResumption(pc.node, pc.call, pc.scope, &p.fresh)
	r.decision = decision
	r.oldValue = found.oldValue
	r.newValue = found.newValue
	r.oldLost = found.oldLost
	r.keepsOld = found.keepsOld && decision.Action != resume.StartOver
	r.assumedCause = nil // What the host has shown replaces the journal's guess at a cause.
	return r
}

// labelOfExternalChange returns the label that is stored with the user's choice. The choice holds until the label changes:
// when the read has run again, or else when the run stops again and checks the call.
func (w *pastWork) labelOfExternalChange(pc pastCall, found externalChange) string {
	if found.repeatsRead {
		return repeatedReadPrefix + strconv.Itoa(pc.recorded.End)
	}
	return strconv.Itoa(w.CheckCount[pc.work()])
}
