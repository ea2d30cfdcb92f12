package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// The site's hooks and scripts register undos for their temporary changes. When the surrounding work ends, each undo is
// resolved. Usually it is dropped after a success, and run after a failure. It stays pending if a later change may still
// depend on the temporary change.
//
// decideUndoAction has the rules, and resolveUndos applies them. The other resolve functions select the undos of the work
// that has just ended: a task, a host in a rolling block, the runbook, or a script.

// workEnding says how the work that registered an undo has ended. That work is a task, a host's pass through a rolling
// block, or the run.
type workEnding int

const (
	notEnded  workEnding = iota
	reverting            // the work has failed, and pxrun has yet to revert its own temporary changes
	workFailed
	workSucceeded
)

// undoAction says whether a pending undo is kept, run or discarded.
type undoAction int

const (
	keepUndo undoAction = iota
	runUndo
	dropUndo
)

// undoFacts holds the inputs for deciding what happens to the undo of a hook or script.
type undoFacts struct {
	kind   undo.Kind
	always bool
	// afterHookPending means that the matching after hook has not run. leftOut means that the user has excluded that hook.
	afterHookPending, leftOut bool
	// hasLaterChanges means that a later change, which may depend on this change, has not been reverted.
	hasLaterChanges bool
}

func (f undoFacts) decideUndoAction(end workEnding) undoAction {
	switch {
	case end == notEnded:
		return keepUndo
	case f.always && end != reverting:
		return runUndo
	case end == workSucceeded && !f.afterHookPending:
		return dropUndo
	case end == workSucceeded && f.leftOut:
		return keepUndo
	case end == workSucceeded: // a resume has found nothing else to do
		return runUndo
	case f.hasLaterChanges, f.kind == undo.AfterHook: // an after hook assumes success, so the user decides
		return keepUndo
	}
	return runUndo
}

// factsOf collects the undoFacts of an undo. n is its task, or nil for a runbook's own script.
func (u *undos) factsOf(p pendingUndo, n *node) undoFacts {
	u.mu.Lock()
	defer u.mu.Unlock()
	o := p.Undo.Origin
	f := undoFacts{kind: o.Kind, always: o.Always}
	inherited := p.begun == 0 // An earlier process has registered it, so later changes must be assumed.
	ofRun := false
	switch {
	case n != nil && o.Hook != "": // from the before or after hook of a task
		f.afterHookPending = o.Hook == string(module.Before) && n.task.After != nil
		f.hasLaterChanges = inherited || u.changed[event.Owed{Step: n.task.Path, Host: n.actingHost(o.Host)}] > p.begun
	case n != nil && n.block != nil: // from a task of a rolling block
		f.afterHookPending = n.matchingAfterHook() != nil
		f.leftOut = slices.ContainsFunc(u.r.b.afterHookTasks(n), func(m *node) bool { return m.left != "" })
		f.hasLaterChanges = inherited || u.lastBlockWork[o.Host] > p.begun
	default:
		ofRun = true
	}
	f.hasLaterChanges = f.hasLaterChanges || isBlockedByOtherUndo(u.pending, p, ofRun)
	return f
}

// isBlockedByOtherUndo reports whether another temporary change must be reverted before the undo p may run. If p
// belongs to the whole run (ofRun), the run's temporary changes on all hosts count.
func isBlockedByOtherUndo(all []pendingUndo, p pendingUndo, ofRun bool) bool {
	at := slices.IndexFunc(all, p.isSameUndo)
	for i, q := range all {
		sameHost := q.Subject() == p.Subject()
		later := i > at
		laterInRun := later && q.Run == p.Run
		var blocks bool
		switch origin := q.Undo.Origin; {
		case origin != nil: // q also belongs to a hook or script
			isOrdinary := !origin.Always && origin.Kind != undo.AfterHook
			blocks = isOrdinary && laterInRun && sameHost
		case ofRun:
			blocks = laterInRun
		default:
			inherited := q.begun == 0 // left in place by an earlier process
			blocks = sameHost && (later || inherited)
		}
		if blocks {
			return true
		}
	}
	return false
}

func (p pendingUndo) isSameUndo(q pendingUndo) bool { return p.Run == q.Run && p.ID == q.ID }

// mayRevert is false once the run has lost its lease, is handed over, or was interrupted twice.
func (u *undos) mayRevert() bool {
	_, lost := errors.AsType[*LostLeaseError](u.r.stopped())
	return !lost && !u.r.e.isHandingOver() && u.r.interrupts() < 2
}

// pendingScriptUndos are the pending undos of this run's hooks and scripts, oldest first.
func (u *undos) pendingScriptUndos() []pendingUndo {
	return slices.DeleteFunc(u.listPending(), func(p pendingUndo) bool { return p.Undo.Origin == nil || p.Run != u.r.e.cfg.RunID })
}

// resolveUndos runs or drops the undos of hooks and scripts, newest first. ended gets the origin of each, and its task
// if the book has it. An undo that fails stays pending, is not tried again, and fails the run.
func (u *undos) resolveUndos(ctx context.Context, ended func(undo.Origin, *node) workEnding) {
	u.dropObsolete(ctx, ended)
	for _, p := range slices.Backward(u.pendingScriptUndos()) {
		n := u.r.b.taskOfUndo(p.Pending)
		end := ended(*p.Undo.Origin, n)
		if end == notEnded || p.failed {
			continue
		}
		outcome := u.factsOf(p, n).decideUndoAction(end)
		if outcome != keepUndo || end != reverting {
			u.endRenewal(p.ID)
		}
		if outcome == runUndo && u.mayRevert() && ctx.Err() == nil {
			u.runUndo(ctx, p)
		}
	}
}

// dropObsolete drops the undos whose work has succeeded, all in one event. If the journal cannot be written, its list of
// pending undos stays longer than it must be.
func (u *undos) dropObsolete(ctx context.Context, ended func(undo.Origin, *node) workEnding) {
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
	if len(dropped) > 1 {
		_ = u.r.e.cfg.Bus.Emit(ctx, "", "", obsolete)
	}
	for _, p := range dropped {
		_ = u.dropWhere(ctx, p.isSameUndo)
	}
}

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

func endingOf(succeeded bool) workEnding {
	if succeeded {
		return workSucceeded
	}
	return workFailed
}

// resolveTaskUndos resolves the undos of a task's before and after hooks, for one subject and item.
func (u *undos) resolveTaskUndos(ctx context.Context, n *node, subject string, item *Item, end workEnding) {
	u.resolveUndos(ctx, func(o undo.Origin, from *node) workEnding {
		sameHost := n.whole() || o.Host == subject
		sameItem := item == nil || o.Item == item.Key
		if from != n || o.Hook == "" || !sameHost || !sameItem {
			return notEnded
		}
		return end
	})
}

// resolveHostUndos resolves the undos of a rolling block's work on one host.
func (u *undos) resolveHostUndos(ctx context.Context, b *Rolling, host string, end workEnding) {
	u.resolveUndos(ctx, func(o undo.Origin, from *node) workEnding {
		if from == nil || from.block != b || o.Host != host {
			return notEnded
		}
		return end
	})
}

// revertHost is revertPreparations, with the undos of hooks and scripts in their order. After an interrupt, the end of
// the run does this.
func (u *undos) revertHost(ctx context.Context, b *Rolling, host string) (asItWas bool) {
	u.resolveHostUndos(ctx, b, host, reverting)
	asItWas = u.revertPreparations(ctx, b, host)
	if u.r.stopped() == nil {
		u.resolveHostUndos(ctx, b, host, workFailed)
	}
	return asItWas
}

// resolveRunbookUndos resolves the remaining undos of the book's tasks.
func (u *undos) resolveRunbookUndos(ctx context.Context) {
	finished := u.r.blocked() == nil && ctx.Err() == nil
	u.resolveUndos(ctx, func(o undo.Origin, from *node) workEnding {
		if from == nil {
			return notEnded
		}
		_, failed := u.r.droppedAt(o.Host)
		return endingOf(finished && !failed)
	})
}

// resolveScriptUndos runs or drops the undos of a runbook's own script, and those that its tasks have left pending. It
// returns the script's error, or else the error of an undo.
func (s *Series) resolveScriptUndos(r *run, failed error) error {
	left := r.undos.pendingScriptUndos()
	notBegun := failed != nil && len(s.done) == 0 // such as a resume whose plan is refused
	if len(left) == 0 || s.previews || notBegun {
		return failed
	}
	if r.undos.mayRevert() { // a resumed script may have changed nothing yet
		concerned := &book{rb: r.b.rb, byName: r.b.byName}
		for _, p := range left {
			if r.b.host(p.Subject()) != nil {
				concerned.hosts = append(concerned.hosts, p.Subject())
			}
		}
		if _, err := s.hold(s.work, concerned); err != nil {
			return errors.Join(failed, err)
		}
	}
	// The run fails also if the script has caught the failure of a task.
	taskFailed := slices.ContainsFunc(s.steps, func(step event.StepSummary) bool { return isFailure(step.Status) })
	r.undos.resolveUndos(s.work, func(o undo.Origin, from *node) workEnding {
		switch {
		case o.Task == "": // from the runbook's own script
			return endingOf(failed == nil && !taskFailed && r.stopped() == nil)
		case from == nil:
			return notEnded
		}
		return workFailed
	})
	if failed == nil && r.failure != nil {
		return r.failure
	}
	return failed
}
