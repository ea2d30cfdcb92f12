package engine

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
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
	if kind != firstPass {
		if err := a.reopen(ctx); err != nil {
			return err
		}
	}
	if err := a.checkApproval(kind); err != nil {
		return err
	}
	if err := cmp.Or(a.checkIncidents(ctx, kind), a.refuseAfterFailedUpdate()); err != nil {
		return safeguardError{err}
	}
	a.reportPass(ctx, kind)
	return a.recordChanges(ctx) // The notes keep the task's follow-ups pending, even after a crash.
}

// reopen does for further changes what open has done for the first ones. It asks the task's check blocks, and adds the gates'
// before scripts for the guests that have started since.
func (a *attempt) reopen(ctx context.Context) error {
	a.r.e.dropAllCachedReads()  // The checks and gates also read other hosts than the task's.
	if a.n.task.Before == nil { // A check may refuse what the task's before script has done, such as taking the host out of rotation.
		if err := a.readOnly.runCheckBlocks(ctx, a.call, a.changes); err != nil {
			return err
		}
	}
	before, _, err := a.readOnly.planGateScripts(ctx, true)
	a.changes = slices.Concat(before, a.changes)
	return err
}

// checkApproval fails if the approved plan lacks one of the changes, or has shown other values.
func (a *attempt) checkApproval(kind passKind) error {
	approved, changes := a.approvedPlan(), a.changes
	if kind == laterPass { // Only here may the task's own changes have caused the implied ones.
		changes = slices.DeleteFunc(slices.Clone(changes), isImplied)
	}
	var unapproved error
	if dependsOnOtherTasks := a.n.isSupportingTask() && a.n.isInRollingBlock(); !dependsOnOtherTasks { // A drain, for example, is exempt.
		unapproved = approved.refuse(changes)
	}
	return approved.addVolatileAdvice(cmp.Or(unapproved, a.n.rejectChangedValues(approved, a.call.args, changes)))
}

// isImplied reports whether the approval of a task covers the change even if the plan has not shown it, such as a wait for HA.
func isImplied(c module.Change) bool { return c.Implied }

// checkIncidents asks the watch of a rolling block before each further pass of a drain, before the first change after a drain, and before an
// installation.
func (a *attempt) checkIncidents(ctx context.Context, kind passKind) error {
	w := a.r.watchOf(a.n.block)
	switch {
	case w == nil:
		return nil
	case kind == secondDrain: // After an incident, this host will not be upgraded, so no further guest must stop for it.
		return a.r.checkWatchBeforeChange(ctx, w, a.subject)
	case kind == laterPass && a.n == w.drainTask: // Guests have started since the last check, which did not see their agents.
		return w.runCheck(ctx, a.r.watchTarget(w, a.subject), func(t module.Target) error { return w.Poll(ctx, t) })
	case a.n.isSupportingTask(), len(withoutQuestions(a.changes)) == 0:
		return nil
	}
	_, wasChecked := w.checkedAfterDrain.Load(a.subject)
	isFirstAfterDrain := !wasChecked && a.n.index > w.drainTask.index
	if !isFirstAfterDrain && !a.n.spec.PinsPackages {
		return nil
	}
	err := a.r.checkWatchBeforeChange(ctx, w, a.subject)
	if err == nil && isFirstAfterDrain {
		w.checkedAfterDrain.Store(a.subject, true)
	}
	return err
}

// refuseAfterFailedUpdate keeps an update from a host of a watched block, once it has failed on more hosts than the block allows.
// Without this, a host that works in parallel would install it, because it has begun before the failure.
func (a *attempt) refuseAfterFailedUpdate() error {
	r, block := a.r, a.n.block
	w := r.watchOf(block)
	if w == nil || !a.n.spec.PinsPackages || len(a.changes) == 0 || r.b.rollsBack(block) {
		return nil
	}
	installs := r.e.rollbacks.read().Installs
	failed := lists.Filter(w.hosts, func(host string) bool {
		_, installed := installs[host]
		step, dropped := r.droppedAt(host)
		return installed && dropped && r.b.byPath(step) != nil && r.b.byPath(step).block == block
	})
	if _, hasBegun := installs[a.subject]; hasBegun || len(failed) <= newWindow(w.hosts, block).maxFailed {
		return nil
	}
	return &module.Refusal{
		Host: a.subject, Gate: "install the update", Saw: strings.Join(failed, ", ") + " has failed after installing it",
		Want: "no failure on an upgraded node",
	}
}

// reportPass shows the user what the approved plan has not shown.
func (a *attempt) reportPass(ctx context.Context, kind passKind) {
	e, step := a.r.e, a.n.task.Path
	switch {
	case kind == laterPass && !a.followsRefresh:
		e.tell(ctx, step, a.changes[0].Host, event.Note{Text: "the cluster has changed, so the task was planned again", Result: true})
	case kind == secondDrain && a.canaryTest == nil:
		why := cmp.Or(a.redrainReason, "guests have started on the node or moved to it")
		e.tell(ctx, step, a.subject, event.Note{Text: why + ": draining it again", Result: true})
	case kind == firstPass && len(a.changes) > 0 && !a.approvedPlan().showsCertainChanges():
		e.tell(ctx, step, a.subject, event.StepPlanned{Changes: a.n.shown(a.changes, e.cfg.Secrets)})
	}
}

// showsCertainChanges reports whether the plan lists changes, and these are neither conditional nor a forecast. h may be nil.
func (h *HostPlan) showsCertainChanges() bool {
	return h != nil && len(h.Changes) > 0 && h.Condition == "" && h.Changes[0].Predicted == ""
}
