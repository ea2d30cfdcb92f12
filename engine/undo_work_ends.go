package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// The undo of a hook or script is resolved (dropped, run or kept) when the work around it ends. This file has one function for
// each kind of work: a task, a rolling block's work on a host, a runbook, and a Lua runbook.
//
// Each passes resolveUndos a callback, which gets a pending undo's origin (o) and task (from; nil if this runbook has no such
// task). The callback returns how the work has ended, or notEnded if the undo belongs to other work.

// resolveTaskUndos resolves the undos of a task's before and after hooks, for one host (subject) and item.
func (u *undos) resolveTaskUndos(ctx context.Context, n *node, subject string, item *Item, end workEnding) {
	u.resolveUndos(ctx, func(o undo.Origin, from *node) workEnding {
		sameHost := n.isClusterWide() || o.Host == subject // A cluster-wide task ends for all hosts at once.
		sameItem := item == nil || o.Item == item.Key
		isFromHookOfTask := from == n && o.Hook != ""
		if !isFromHookOfTask || !sameHost || !sameItem {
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

// revertHost reverts the temporary changes on a failed host, newest first, and reports whether the host is as it was.
func (u *undos) revertHost(ctx context.Context, b *Rolling, host string) (asItWas bool) {
	u.resolveHostUndos(ctx, b, host, workFailedBeforeRevert) // the undos from after the drain
	asItWas = u.revertPreparations(ctx, b, host)             // pxrun's own changes, such as the drain
	// Now the undos from before the drain can run. After an interrupt, the end of the run resolves them.
	if u.r.stopped() == nil {
		u.resolveHostUndos(ctx, b, host, workFailed)
	}
	return asItWas
}

// resolveRunbookUndos resolves the remaining undos of the book's tasks.
func (u *undos) resolveRunbookUndos(ctx context.Context) {
	finished := u.r.failureOrStop() == nil && ctx.Err() == nil
	if !finished && u.mayRevert() {
		u.revertSafeChanges(ctx, u.isUnusedInterim)
	}
	u.resolveUndos(ctx, func(o undo.Origin, from *node) workEnding {
		if from == nil {
			return notEnded
		}
		_, failed := u.r.droppedAt(o.Host)
		return endingOf(finished && !failed)
	})
}

// resolveScriptUndos resolves the undos of a Lua runbook's own script, and those that its tasks have left pending. It
// returns the script's error, or else the error of an undo.
func (s *Series) resolveScriptUndos(r *run, scriptErr error) error {
	pending := r.undos.pendingScriptUndos()
	failedBeforeFirstTask := scriptErr != nil && len(s.done) == 0 // such as a resume whose plan is refused
	if len(pending) == 0 || s.previews || failedBeforeFirstTask {
		return scriptErr
	}
	if r.undos.mayRevert() {
		if err := s.takeLeaseForUndos(r, pending); err != nil {
			return errors.Join(scriptErr, err)
		}
	}
	// The run fails also if the script has caught the failure of a task.
	taskFailed := slices.ContainsFunc(s.steps, func(step event.StepSummary) bool { return isFailure(step.Status) })
	ctx := s.work
	r.undos.resolveUndos(ctx, func(o undo.Origin, from *node) workEnding {
		switch {
		case o.Task == originOfRunbookScript:
			return endingOf(scriptErr == nil && !taskFailed && r.stopped() == nil)
		case from == nil:
			return notEnded
		}
		return workFailed // The task has ended without resolving its undo.
	})
	if scriptErr == nil && r.failure != nil {
		return r.failure
	}
	return scriptErr
}

// takeLeaseForUndos takes the lease for the hosts of the undos. A resumed script that has changed nothing does not have it yet.
func (s *Series) takeLeaseForUndos(r *run, pending []pendingUndo) error {
	concerned := &book{rb: r.b.rb, byName: r.b.byName} // hold takes its hosts from a book.
	for _, p := range pending {
		if r.b.host(p.Subject()) != nil {
			concerned.hosts = append(concerned.hosts, p.Subject())
		}
	}
	_, err := s.hold(s.work, concerned)
	return err
}
