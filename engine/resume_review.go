package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/resume"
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
// The user is then normally asked whether to continue or to start over.
//
// A call is a task (node) evaluated for one host and item, and a pastCall adds its entry in the journal. A resumption is the
// decision about a call, and fromJournal is that decision before the review. p.fresh has the tasks that make new changes in this
// resume. In names, "answer" means the output of a read.

// resumeCall decides how the plan resumes the call c of task n. Built-in tasks and hooks are not reviewed.
func (p *planner) resumeCall(ctx context.Context, n *node, c *call, s Scope) resumption {
	if !p.b.resumesByJournal() {
		return p.e.resumeInScript(ctx, p.b, n, c)
	}
	w := p.b.past
	if isNewRun := w == nil; isNewRun {
		return resumption{}
	}
	fromJournal := w.decideResumption(n, c, s, &p.fresh)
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
	file := w.inspectFile(ctx, pc, fromJournal, &p.fresh)
	if canReviewNow := hasArguments || file != fileUnknown; canReviewNow {
		w.reviewed.add(pc.work()) // The run reviews the other calls when it reaches them.
	}
	if file == fileChanged || (file == fileMissing && personMayHaveActed) {
		return w.decideOnFile(pc)
	}
	if !hasArguments {
		return fromJournal
	}

	// 2. The lost output.
	lost := w.recheckLostAnswer(ctx, pc, fromJournal)
	if lost.overwritten {
		w.overwrittenReads.add(pc.work())
		fromJournal.refusal = w.refuseIfOverwritten(pc.node, pc.call)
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
	if (reason == resume.FollowsChange || (reason == resume.Edited && w.isSucceededCommand(pc))) && w.isRepeatInDoubt(pc, &p.fresh) {
		return w.repeatOnlyIfChosen(pc, fromJournal)
	}

	// 4. The effect.
	return p.reviewEffectOfCall(ctx, pc, fromJournal)
}

// repeatOnlyIfChosen returns repeat if the user has chosen to start over. Otherwise the command does not run again.
func (w *pastWork) repeatOnlyIfChosen(pc pastCall, repeat resumption) resumption {
	decision := w.decideWithChoice(pc, resume.History{Finished: true, MayFollow: true}, w.doubtIDOfThisResume())
	if decision.Action != resume.StartOver {
		return w.skipCall(pc, decision)
	}
	repeat.decision = decision
	return repeat
}

// reviewEffectOfCall compares a finished call with the host, and asks the user if there is a difference.
func (p *planner) reviewEffectOfCall(ctx context.Context, pc pastCall, fromJournal resumption) resumption {
	w := p.b.past
	if pc.ranOnOtherHost() || !pc.node.isCheckable(pc.call) {
		return fromJournal // This host cannot show whether the work is in effect.
	}
	if fromJournal.decision.Reason == resume.OutputLost { // At most a digest of the old output is left to compare with.
		return p.askAboutExternalChange(pc, fromJournal, w.findExternalChangeByDigest(ctx, pc))
	}
	// The status is from before the resume. A call whose "when" was false then is finished too, but has no effect to check.
	hasRun := fromJournal.decision.Reason == resume.Finished && fromJournal.result.Status != event.Skipped
	// The field skipped is the decision of this resume. If it is false, the call is planned again, which shows any difference.
	getsNewPlan := !fromJournal.skipped
	if !hasRun || getsNewPlan {
		return fromJournal
	}
	return p.askAboutExternalChange(pc, fromJournal, w.findExternalChange(ctx, pc, fromJournal))
}
