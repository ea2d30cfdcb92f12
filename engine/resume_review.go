package engine

import (
	"context"
	"strconv"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// The journal cannot show what has happened on the hosts since the run stopped. The plan of a resume therefore reviews
// each call of the user's own tasks against its host, and may turn the journal's decision into a question or a refusal.
// resume_late.go covers the calls that the plan cannot evaluate.
//
// A call is a task evaluated for one host and item. resumeCall looks for three things in this order: a file that somebody
// has changed, a read-only command (read) whose original output (answer) is lost, and other finished work that is no longer
// in effect.

// externalChange describes how finished work has changed since the run stopped.
type externalChange struct {
	resume.History
	oldValue, newValue string
	// repeatsRead says that the read or check is made again after the choice. keepsOld is resume.Item.KeepsOld.
	repeatsRead, keepsOld bool
	// oldLost is resume.Item.OldLost.
	oldLost bool
	// overwritten says that neither choice is safe, because the run would pass on its own value for a lost one.
	overwritten bool
}

// resumeCall decides how the plan resumes a call, from both the journal and the current state of the host.
func (p *planner) resumeCall(ctx context.Context, n *node, c *call, s Scope) resumption {
	w := p.b.past
	r := w.decideResumption(n, c, s, &p.fresh)
	isTrialPlan := p.weighs // It only finds out whether a host has work.
	if w == nil || isTrialPlan || !n.isUserTask() || c.skip != "" {
		return r
	}
	pc := w.pastCallOf(n, c, s)
	file := w.inspectFile(ctx, pc, r, &p.fresh)
	if c.runs() || file != fileUnknown {
		w.reviewed.Store(pc.work(), true) // The run need not check this call again.
	}
	switch {
	case file == fileChanged, file == fileMissing && w.mayAsk(n):
		return w.decideOnFile(pc)
	case !c.runs():
		return r
	}
	lost := w.confirmLostAnswer(ctx, pc, r)
	switch {
	case lost.overwritten, w.hasOverwrittenAnswer(ctx, pc, r.decision):
		w.overwritten.Store(pc.work(), true)
		r.problem = w.checkOverwritten(n, c)
		return r
	case lost.AnswerChanged:
		return p.decideOnExternalChange(pc, r, lost)
	case !w.mayAsk(n):
		return r
	}
	return p.reviewAfterStop(ctx, pc, r)
}

// reviewAfterStop makes the checks that the replay of a crash omits, because they assume that a person has intervened.
func (p *planner) reviewAfterStop(ctx context.Context, pc pastCall, r resumption) resumption {
	w := p.b.past
	staysFinished := r.superseded && r.decision.Reason == resume.Finished && r.result.Status != event.Skipped
	switch {
	case r.decision.Reason == resume.FollowsChange && w.isRepeatInDoubt(pc, &p.fresh):
		if r.decision = w.decideOnFollowing(pc); r.decision.Action != resume.StartOver {
			return w.skipCall(pc, r.decision)
		}
	case pc.host != pc.call.host || !pc.node.isCheckable(pc.call): // This host cannot show whether the work is in effect.
	case r.decision.Reason == resume.OutputLost:
		return p.decideOnExternalChange(pc, r, w.compareLostAnswer(ctx, pc))
	case staysFinished:
		return p.decideOnExternalChange(pc, r, w.findExternalChange(ctx, pc, r))
	}
	return r
}

// decideOnExternalChange applies the rules to what the host has shown. It returns r if that causes no doubt.
func (p *planner) decideOnExternalChange(pc pastCall, r resumption, found externalChange) resumption {
	w := p.b.past
	found.Finished = true
	// The occasion limits how long a choice holds: until the next stop checks the call, or until the read has run again.
	occasion := strconv.Itoa(w.CheckCount[pc.work()])
	if found.repeatsRead {
		occasion = currentAnswerPrefix + strconv.Itoa(pc.recorded.End)
	}
	decision := w.decide(pc, found.History, occasions{resume.Decide(found.History, "").Reason: occasion})
	if decision.Reason == resume.Finished {
		if !found.repeatsRead || w.e.cfg.OnDoubt == "" {
			return r
		}
		// The new answer is harmless alone, but may matter together with one that is in doubt.
		decision.Reason = resume.AnswerChanged
		w.addChoice(progress.Choice{Work: pc.work(), Decision: decision, Occasion: occasion})
	}
	// Decide again, because a choice may have been recorded above.
	r = w.decideResumption(pc.node, pc.call, pc.scope, &p.fresh)
	r.decision = decision
	r.oldValue = found.oldValue
	r.newValue = found.newValue
	r.oldLost = found.oldLost
	r.keepsOld = found.keepsOld && decision.Action != resume.StartOver
	r.doubt = nil
	return r
}
