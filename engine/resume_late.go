package engine

import (
	"context"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Before a resume overwrites a file that somebody has edited, its plan asks the user whether to continue or to start over. But
// suppose that the file's path comes from a command that has to run again. The plan cannot check that file, so the run checks it
// just before the task acts. A run cannot ask this question. It refuses the task instead, and records a "late doubt" in the
// journal. The next resume asks about that doubt.

// checkResumedCall returns the refusal of a call that must not run without a person's choice, or nil.
func (r *run) checkResumedCall(ctx context.Context, n *node, c *call, s Scope, resumed resumption) error {
	w := r.b.past
	if w == nil { // This is not a resume.
		return nil
	}
	pc := w.pastCallOf(n, c, s)
	if resumed.decision.Action == resume.Ask { // This doubt follows from the journal, so it needs no record of its own.
		return lateDoubtError(pc, "the task has finished earlier in this run, but may have to run again")
	}
	// Each call is reviewed once: by the plan, or else here at its first attempt.
	needsReview := w.reviewed.add(pc.work())
	if needsReview && n.isUserTask() && c.runs() {
		if err := r.reviewCallLate(ctx, pc, resumed); err != nil {
			return err
		}
	}
	return w.refuseIfOverwritten(n, c) // The plan or reviewCallLate may have added the call to w.overwrittenReads.
}

// reviewCallLate reads the host to look for three dangers, and acts on the first that it finds.
func (r *run) reviewCallLate(ctx context.Context, pc pastCall, resumed resumption) error {
	w := r.b.past
	switch lost := w.recheckLostAnswer(ctx, pc, resumed); {
	// The call writes a file that has changed since the call ran.
	case w.inspectFile(ctx, pc, resumed, &r.fresh) == fileChanged:
		r.recordLateDoubt(ctx, pc, resume.WorkReverted, w.doubtIDOfChangedFile(pc))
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
		w.overwrittenReads.add(pc.work())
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

// The next resume finds the recorded doubts in w.LateDoubts, and calls the two functions below.

// applyChoiceToLateDoubts settles all recorded doubts, if the user has made a choice.
func (w *pastWork) applyChoiceToLateDoubts() {
	for _, doubt := range w.LateDoubts {
		doubt.Action = w.engine.cfg.OnDoubt.Action()
		if userHasChosen := doubt.Action != resume.Ask; userHasChosen {
			w.addChoice(doubt)
		}
	}
}

// addLateDoubts lists the recorded doubts in the plan, even if this plan cannot evaluate their calls either.
func (w *pastWork) addLateDoubts() {
	for _, doubt := range w.LateDoubts {
		n := w.book.byPath(doubt.Step)
		if n == nil { // An edit has removed the task.
			continue
		}
		item := resume.Item{Decision: doubt.Decision, Host: doubt.Host}
		item.Action = w.engine.cfg.OnDoubt.Action()
		if doubt.Reason == resume.AnswerChanged {
			item.Old = "(not recorded)"
			item.New = "(read during the run)"
			item.OldLost = true
		}
		w.listItem(n, doubt.Item, item)
	}
}
