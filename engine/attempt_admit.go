package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// passKind says why an attempt is about to make changes.
type passKind int

const (
	firstPass   passKind = iota
	laterPass            // The plan after a pass has found more work: see replan.go.
	secondDrain          // A drain that has finished must move more guests: see redrain.go and canary.go.
)

// admit decides whether a pass may make a.changes, and records that it begins. Every pass goes through it.
func (a *attempt) admit(ctx context.Context, kind passKind) error {
	if err := a.checkApproval(kind); err != nil {
		return err
	}
	if err := a.checkIncidents(ctx, kind); err != nil {
		return err
	}
	if kind != firstPass { // open has asked the checks for the first pass.
		if err := a.n.runCheckBlocks(ctx, a.readOnly, a.call, a.changes); err != nil {
			return err
		}
	}
	a.reportPass(ctx, kind)
	if kind != firstPass {
		return nil
	}
	return a.r.recordChanges(ctx, a.n, a.call, a.changes)
}

// approvedPlan is what the user has approved for the attempt's call, or nil.
func (a *attempt) approvedPlan() *HostPlan { return a.r.approval(a.n, a.subject, a.call.item) }

// checkApproval fails if the approved plan lacks one of the changes, or has shown other values.
func (a *attempt) checkApproval(kind passKind) error {
	approved, changes := a.approvedPlan(), a.changes
	if kind == laterPass { // Only here may the task's own changes have caused the implied ones.
		changes = slices.DeleteFunc(slices.Clone(changes), isImplied)
	}
	if kind != firstPass {
		return a.n.rejectUnapproved(approved, changes)
	}
	err := cmp.Or(a.n.rejectUnapproved(approved, changes), a.n.rejectChangedValues(approved, a.call.args, changes))
	return approved.addVolatileAdvice(err)
}

// rejectUnapproved refuses changes that are not in the approved plan. Supporting tasks of a rolling block, such as the
// drain, are exempt, because their work depends on the other tasks.
func (n *node) rejectUnapproved(hp *HostPlan, changes []module.Change) error {
	if n.isSupportingTask() && n.isInRollingBlock() {
		return nil
	}
	return hp.refuse(changes)
}

// isImplied reports whether the approval of a task covers the change even if the plan has not shown it, such as a wait for HA.
func isImplied(c module.Change) bool { return c.Implied }

// checkIncidents asks the watch of the task's rolling block.
func (a *attempt) checkIncidents(ctx context.Context, kind passKind) error {
	// After an incident, this host will not be upgraded, so no further guest must be shut down for it.
	if w := a.r.watchOf(a.n.block); w != nil && kind == secondDrain {
		return a.r.checkWatchBeforeChange(ctx, w, a.subject)
	}
	if kind != firstPass {
		return nil
	}
	if err := a.r.checkIncidentsBeforeWork(ctx, a.n, a.subject, a.changes); err != nil {
		return safeguardError{err}
	}
	return nil
}

// reportPass shows the user what the approved plan has not shown.
func (a *attempt) reportPass(ctx context.Context, kind passKind) {
	e, step := a.r.e, a.n.task.Path
	switch {
	case kind == laterPass:
		e.tell(ctx, step, a.changes[0].Host, event.Note{Text: "the cluster has changed, so the task was planned again", Result: true})
	case kind == firstPass && len(a.changes) > 0 && !a.approvedPlan().showsCertainChanges():
		e.tell(ctx, step, a.subject, event.StepPlanned{Changes: a.n.shown(a.changes, e.cfg.Secrets)})
	}
}

// showsCertainChanges reports whether the plan lists changes, and these are neither conditional nor a forecast. h may be nil.
func (h *HostPlan) showsCertainChanges() bool {
	return h != nil && len(h.Changes) > 0 && h.Condition == "" && h.Changes[0].Predicted == ""
}
