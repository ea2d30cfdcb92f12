package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// The site's hooks and scripts register undos for their temporary changes. When the surrounding work ends, each undo is
// resolved: it is dropped, run, or kept pending. decideUndoAction chooses which, and this file carries that out.

// endingOfUndoWork says how the work that registered an undo has ended, or returns notEnded to leave the undo alone. origin
// records where the undo was registered. task is the task that registered it, or nil if the current runbook has no such task.
type endingOfUndoWork func(origin undo.Origin, task *node) workEnding

// resolveUndos first drops the undos that are no longer needed, and then runs those that are due, newest first.
func (u *undos) resolveUndos(ctx context.Context, ended endingOfUndoWork) {
	u.dropObsolete(ctx, ended)
	for _, p := range slices.Backward(u.pendingScriptUndos()) {
		n := u.r.b.taskOfUndo(p.Pending)
		end := ended(*p.Undo.Origin, n)
		if end == notEnded || p.failed {
			continue
		}
		action := u.factsOf(p, n).decideUndoAction(end)
		// Some temporary changes, such as a silenced alert, expire unless pxrun renews them. The renewal normally ends here.
		// But for a failed host, revertHost resolves the undos twice: before and after it reverts the drain. If the undo is
		// kept the first time, the renewal continues until the second.
		awaitsSecondDecision := action == keepUndo && end == workFailedBeforeRevert
		if !awaitsSecondDecision {
			u.endRenewal(p.ID)
		}
		if action == runUndo && u.mayRevert() && ctx.Err() == nil {
			u.runUndo(ctx, p)
		}
	}
}

// dropObsolete drops the undos that a success has made unnecessary. It ignores errors of the journal, which then merely
// lists too many undos as pending.
func (u *undos) dropObsolete(ctx context.Context, ended endingOfUndoWork) {
	var dropped []pendingUndo
	var obsolete undo.Obsolete
	for _, p := range slices.Backward(u.pendingScriptUndos()) {
		n := u.r.b.taskOfUndo(p.Pending)
		if ended(*p.Undo.Origin, n) == workSucceeded && !p.failed && u.factsOf(p, n).decideUndoAction(workSucceeded) == dropUndo {
			u.endRenewal(p.ID)
			dropped = append(dropped, p)
			obsolete.Undos = append(obsolete.Undos, undo.Ref{Host: p.Undo.Host, ID: p.ID})
		}
	}
	if len(dropped) > 1 { // One event covers them all, so that a crash in the loop below cannot leave some of them pending.
		_ = u.r.e.cfg.Bus.Emit(ctx, noStep, noHost, obsolete)
	}
	for _, p := range dropped {
		_ = u.dropWhere(ctx, p.isSameUndo)
	}
}

// runUndo runs an undo and records the result. An undo that fails stays pending, is not tried again, and fails the run.
func (u *undos) runUndo(ctx context.Context, p pendingUndo) {
	r := u.r
	err := r.e.putBackIn(ctx, r, r.b.rb.Site, p.Pending)
	if err != nil {
		r.fail(event.Failed, fmt.Sprintf("an undo has failed for %s: %s", p.Subject(), p.Undo.Summary))
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if err == nil {
		u.pending = slices.DeleteFunc(u.pending, p.isSameUndo)
	} else if i := slices.IndexFunc(u.pending, p.isSameUndo); i >= 0 {
		u.pending[i].failed = true
	}
}

// pendingScriptUndos are the pending undos of this run's hooks and scripts, oldest first.
func (u *undos) pendingScriptUndos() []pendingUndo {
	return slices.DeleteFunc(u.listPending(), func(p pendingUndo) bool {
		return p.isBuiltIn() || p.Run != u.r.e.cfg.RunID || slices.Contains(u.r.e.cfg.Postponed, p.Subject())
	})
}

// mayRevert is false once the run has lost its lease, is handed over, or was interrupted twice.
func (u *undos) mayRevert() bool {
	_, lost := errors.AsType[*LostLeaseError](u.r.stopped())
	return !lost && !u.r.e.isHandingOver() && u.r.interrupts() < 2
}
