package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// The plan of a resume cannot review a call that depends on the result of work which runs again. The run checks such a
// call just before it acts. A run cannot ask, so it refuses the call and records a late doubt, which the next resume asks.
//
// A call is a task evaluated for one host and item. A doubt is a case in which the user must choose between continuing and
// starting over, for example because the call would overwrite a file that somebody has edited. A read is a read-only
// command, and its answer is its output.

// checkResumedCall returns the refusal of a call that must not run without a person's choice, or nil.
func (r *run) checkResumedCall(ctx context.Context, n *node, c *call, s Scope, resumed resumption) error {
	w := r.b.past
	if w == nil {
		return nil
	}
	pc := w.pastCallOf(n, c, s)
	if resumed.decision.Action == resume.Ask { // This doubt follows from the journal, so it needs no record of its own.
		return lateDoubtError(pc, "the task has finished earlier in this run, but may have to run again")
	}
	_, reviewed := w.reviewed.LoadOrStore(pc.work(), true) // by the plan, or by an earlier attempt of this call
	if reviewed || !n.isUserTask() || !c.runs() {
		return w.refuseIfOverwritten(n, c) // That review may have found the second case below.
	}
	switch {
	case w.inspectFile(ctx, pc, resumed, &r.fresh) == fileChanged:
		r.recordLateDoubt(ctx, pc, resume.WorkReverted, w.fileQuestionLabel(pc))
		return lateDoubtError(pc, "the task would overwrite a file that has changed since the task ran")
	case w.hasOverwrittenSecret(ctx, pc, resumed.decision):
		// The call has read a secret, which was not stored, and which the run has since replaced. No choice is safe, so there is
		// nothing to ask. The entry makes refuseIfOverwritten refuse this attempt and any later one.
		w.overwritten.Store(pc.work(), true)
	case w.recoverLostAnswer(ctx, pc, resumed).AnswerChanged:
		// The call has read a value that this controller does not have, and now reads another. Either choice will repeat the read.
		r.recordLateDoubt(ctx, pc, resume.AnswerChanged, repeatedReadPrefix)
		return lateDoubtError(pc, "the run may have overwritten the value that the task read first, "+
			"and this controller does not have that value")
	}
	return w.refuseIfOverwritten(n, c)
}

// recordLateDoubt keeps the next resume from retrying the refused call like any other failure. The label identifies the
// question, and is stored with the user's choice.
func (r *run) recordLateDoubt(ctx context.Context, pc pastCall, reason resume.Reason, label string) {
	doubt := progress.Choice{Work: pc.work(), Decision: resume.Decision{Action: resume.Ask, Reason: reason}, Label: label}
	r.e.tell(ctx, "", "", progress.Chosen{LateDoubts: []progress.Choice{doubt}})
}

func lateDoubtError(pc pastCall, saw string) error {
	return safeguardError{&module.Refusal{
		Host: pc.call.host, Gate: "resume task " + pc.node.task.Name,
		Saw:  saw,
		Want: "a choice between continuing and starting over",
		Fix:  "resume the run again, and answer the question",
	}}
}

// applyChoiceToLateDoubts applies the user's choice, if there is one, to the doubts that earlier resumes have left open.
func (w *pastWork) applyChoiceToLateDoubts() {
	for _, doubt := range w.LateDoubts {
		if doubt.Action = w.engine.cfg.OnDoubt.Action(); doubt.Action != resume.Ask {
			w.addChoice(doubt)
		}
	}
}

// addLateDoubts lists those doubts in the plan, even if this plan cannot evaluate their calls either.
func (w *pastWork) addLateDoubts() {
	for _, doubt := range w.LateDoubts {
		n := w.book.byPath(doubt.Step)
		if n == nil { // An edit has removed the task.
			continue
		}
		item := resume.Item{Decision: doubt.Decision, Work: n.task.Name, Host: doubt.Host}
		item.Action = w.engine.cfg.OnDoubt.Action()
		if doubt.Item != "" {
			item.Work += "[" + doubt.Item + "]"
		}
		if doubt.Reason == resume.AnswerChanged {
			item.Old = "(not recorded)"
			item.New = "(read during the run)"
			item.OldLost = true
		}
		w.decisions[decisionKey{n.index, doubt.Host, doubt.Item}] = item
	}
}
