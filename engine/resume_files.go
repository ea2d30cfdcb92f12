package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A person may have repaired a managed file since the run stopped, so a resume asks before it writes that file again.

// changedFilePrefix starts the progress.Choice.Occasion of a choice about a changed file. A digest of the task's
// arguments follows.
const changedFilePrefix = "file "

// overwritesRepair reports whether a finished, unedited call would write a file that somebody else has changed.
func (w *pastWork) overwritesRepair(ctx context.Context, pc pastCall, r resumption, fresh *freshChanges) bool {
	n := pc.n
	if r.superseded || !n.isGeneral() || !n.writesFiles() || !n.declaresState(footprintOf(pc.c.args)) {
		return false
	}
	if w.startsOver(n, pc.host, pc.t.Latest()) || w.isFileRewritten(pc, fresh) {
		return false
	}
	atStop := w.stateAtStop(n, pc.work())
	match := w.compareArguments(pc)
	wasInEffect := false
	switch r.decision.Reason {
	case resume.Finished:
		wasInEffect = atStop != progress.Altered && match != identity.Different && !w.usesLostOutput(n)
	case resume.FollowsChange, resume.CleanedUp:
		isConstant := !w.edited && !w.b.argumentsUseResults(n)
		wasInEffect = atStop == progress.Intact && (match == identity.Same || isConstant)
	default:
	}
	return wasInEffect && w.e.checkCall(ctx, w.b, n, pc.c).state == progress.Altered
}

// decideOnFile applies the user's choice to keep or overwrite a changed file, or marks the call as needing that
// choice. Only the planner calls it. The run follows the recorded choice.
func (w *pastWork) decideOnFile(pc pastCall) resumption {
	decision := resume.Decide(resume.History{Finished: true, WorkReverted: true}, w.e.cfg.OnDoubt)
	if decision.Action != resume.Ask {
		occasion := changedFilePrefix + w.b.identities.Of(pc.c.args, pc.n.task.Sensitive)
		w.addChoice(progress.Choice{Work: pc.work(), Decision: decision, Occasion: occasion})
	}
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	return w.skipCall(pc, decision)
}

// keepsFile reports whether somebody has chosen to keep a changed file. The choice holds in later resumes, until the task
// is edited or starts over.
func (w *pastWork) keepsFile(pc pastCall, fresh *freshChanges) bool {
	return pc.c.runs() && slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		arguments, isAboutFile := strings.CutPrefix(c.Occasion, changedFilePrefix)
		if !isAboutFile || c.Work != pc.work() || c.Action != resume.Skip || c.Position < pc.t.MadeAt(pc.c.item) {
			return false
		}
		match := w.b.identities.Compare(arguments, pc.c.args)
		isUnedited := match == identity.Same || (match == identity.Unknown && !w.e.cfg.Edited)
		return isUnedited && !w.startsOver(pc.n, pc.host, c.Position) && !w.isFileRewritten(pc, fresh)
	})
}

// isFileRewritten reports whether an earlier task writes the call's file in this process.
func (w *pastWork) isFileRewritten(pc pastCall, fresh *freshChanges) bool {
	return slices.ContainsFunc(w.b.nodes[:pc.n.index], func(earlier *node) bool {
		return fresh.has(earlier, pc.host) && w.writeSameFile(earlier, pc.n, pc.host)
	})
}
