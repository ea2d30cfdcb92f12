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

// The site's hooks and scripts register undos for their temporary changes. For example, a before hook takes a host out of a
// load balancer, and its undo puts the host back. This file decides what happens to such an undo when the work ends:
//
//   - After a success, the undo is dropped, unless the after hook that should have put the host back has not run.
//   - After a failure, the undo runs, unless later changes are still in place: a half-upgraded host must stay out of the
//     load balancer. The undo then stays pending.
//   - An undo that is marked "always" runs in both cases. But a failed host is judged twice: before pxrun reverts its drain
//     (workFailedBeforeRevert), and afterwards (workFailed). The mark counts only the second time.
//
// The work is a task, a rolling block's work on a host, a runbook, or a Lua runbook. Each passes resolveUndos a callback, which
// gets an undo's origin (o) and task (from; nil if this runbook has no such task), and returns notEnded if the undo belongs to
// other work. If a pending undo has an after hook, that hook has yet to run, because it would have discarded the undo.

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
		if from == nil || from.block != b && from.guards == nil || o.Host != host {
			return notEnded
		}
		return end
	})
}

// revertHost reverts the temporary changes on a failed host, newest first, and reports whether the host is as it was.
func (u *undos) revertHost(ctx context.Context, b *Rolling, host string) (asItWas bool) {
	u.adoptRollbackDrain(host)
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

// workEnding says how the work that registered an undo has ended. That work is a task, a host's pass through a rolling
// block, or the run.
type workEnding int

const (
	notEnded               workEnding = iota
	workFailedBeforeRevert            // the work has failed, and pxrun has yet to revert its own temporary changes
	workFailed
	workSucceeded
)

func endingOf(succeeded bool) workEnding {
	if succeeded {
		return workSucceeded
	}
	return workFailed
}

type undoAction int

const (
	keepUndo undoAction = iota
	runUndo
	dropUndo
)

// undoFacts holds the inputs of the decision. factsOf collects them.
type undoFacts struct {
	kind   undo.Kind // The undo is a command, a Lua function, or simply the after hook.
	always bool

	afterHookPending  bool // There is a matching after hook, and it has not run.
	afterHookExcluded bool // The user has excluded that hook from the run.
	hasLaterChanges   bool // A later change, which may depend on the temporary change, has not been reverted.
	awaitsReturn      bool // The undo is a gate's, and its node is still out of service.
	afterHookIsSafe   bool // The after hook only needs its host to be in service, and the host is.
}

func (f undoFacts) decideUndoAction(end workEnding) undoAction {
	switch {
	case end == notEnded, f.awaitsReturn && end == workSucceeded:
		return keepUndo
	case f.always && end != workFailedBeforeRevert:
		return runUndo
	case end == workSucceeded:
		return f.actionAfterSuccess()
	}
	return f.actionAfterFailure()
}

func (f undoFacts) actionAfterSuccess() undoAction {
	if !f.afterHookPending {
		return dropUndo
	}
	if f.afterHookExcluded {
		return keepUndo
	}
	return runUndo // A resume has found no work left, and has therefore skipped the after hook.
}

func (f undoFacts) actionAfterFailure() undoAction {
	if f.kind == undo.AfterHook && !f.afterHookIsSafe { // It is written for successful work. Only the user can tell whether it may run now.
		return keepUndo
	}
	if f.hasLaterChanges {
		return keepUndo
	}
	return runUndo
}

// factsOf collects the facts about the undo p. n is the task that registered p, or nil for a Lua runbook's own script.
func (u *undos) factsOf(p pendingUndo, n *node) undoFacts {
	origin := p.Undo.Origin
	failedStep, _ := u.r.droppedAt(origin.Host)
	u.mu.Lock()
	defer u.mu.Unlock()
	f := undoFacts{kind: origin.Kind, always: origin.Always}
	switch {
	case n != nil && n.guards != nil: // p is from a gate. The main work is all that happens while the node is out of service.
		f.kind = undo.Command // Its after script is safe whenever the node is back.
		f.afterHookPending = origin.Kind == undo.AfterHook
		f.awaitsReturn = u.waitsForUndoOnHost(p)
		f.hasLaterChanges = f.awaitsReturn
	case n != nil && origin.Hook != "": // p is from a hook inside task n, so the main work is that task.
		lastChange := u.lastChangeOfTask[taskOnHost{Step: n.task.Path, Host: n.actingHost(origin.Host)}]
		f.afterHookPending = origin.Hook == string(module.Before) && n.task.After != nil
		f.hasLaterChanges = u.hasLaterChangesOnHost(p, lastChange)
	case n != nil && n.isInRollingBlock(): // p is from task n itself. The main work is the block's work on the host.
		f.afterHookPending = n.matchingAfterHook() != nil
		f.afterHookExcluded = slices.ContainsFunc(u.r.b.afterHookTasks(n), (*node).isDeselected) // by an option such as --tags
		f.hasLaterChanges = u.hasLaterChangesOnHost(p, u.lastBlockWork[origin.Host])
		f.afterHookIsSafe = f.afterHookPending && !f.afterHookExcluded && u.followsRevert(n.matchingAfterHook(), origin.Host, failedStep)
	default: // The main work is the rest of the run.
		f.hasLaterChanges = u.waitsForUndoInRun(p)
	}
	return f
}

// followsRevert reports whether a hook follows the return to service, has not failed itself, and no drain is left on the host.
func (u *undos) followsRevert(hook *HookPoint, host, failedStep string) bool {
	failed := u.r.b.byPath(failedStep)
	isDrained := slices.ContainsFunc(u.pending, func(q pendingUndo) bool { return q.isBuiltIn() && q.Subject() == host })
	return hook.FollowsReturn && !isDrained && (failed == nil || failed.task.Point != hook)
}

// hasLaterChangesOnHost reports whether p's host was changed after p was registered. Changes and undos are numbered in order,
// and lastChange is the newest change of the task or block. An undo from before a resume has no number, so the answer is then yes.
func (u *undos) hasLaterChangesOnHost(p pendingUndo, lastChange int) bool {
	return p.predatesThisProcess() || p.changeNumber < lastChange || u.waitsForUndoOnHost(p)
}

// waitsForUndoOnHost reports whether another undo for p's host (Subject) must run first, such as the one that ends its drain.
func (u *undos) waitsForUndoOnHost(p pendingUndo) bool {
	isBuiltInOnHost := func(q pendingUndo) bool { return q.isBuiltIn() && q.Subject() == p.Subject() }
	for _, q := range u.pendingNewerThan(p) {
		if isBuiltInOnHost(q) || p.waitsForScriptUndo(q) {
			return true
		}
	}
	// A built-in undo from an earlier process counts even if it is older than p. It shows that the host is still out of service.
	return slices.ContainsFunc(u.pending, func(q pendingUndo) bool { return isBuiltInOnHost(q) && q.predatesThisProcess() })
}

// waitsForUndoInRun reports whether a newer undo of the same run must run before p. Here a built-in undo counts on any host.
func (u *undos) waitsForUndoInRun(p pendingUndo) bool {
	return slices.ContainsFunc(u.pendingNewerThan(p), func(q pendingUndo) bool {
		return (q.isBuiltIn() && q.Run == p.Run) || p.waitsForScriptUndo(q)
	})
}

// waitsForScriptUndo reports whether a newer undo of a hook or script must run before p. Undos of one host run newest first.
func (p pendingUndo) waitsForScriptUndo(newer pendingUndo) bool {
	if newer.isBuiltIn() || newer.Run != p.Run || newer.Subject() != p.Subject() {
		return false
	}
	runsInAnyCase := newer.Undo.Origin.Always
	isLeftToUser := newer.Undo.Origin.Kind == undo.AfterHook
	return !runsInAnyCase && !isLeftToUser
}

func (u *undos) pendingNewerThan(p pendingUndo) []pendingUndo {
	return u.pending[slices.IndexFunc(u.pending, p.isSameUndo)+1:]
}

// isBuiltIn reports whether the undo comes from a module, such as the drain, and not from a hook or script.
func (p pendingUndo) isBuiltIn() bool { return p.Undo.Origin == nil }

func (p pendingUndo) predatesThisProcess() bool { return p.changeNumber == 0 }

func (p pendingUndo) isSameUndo(q pendingUndo) bool { return p.Run == q.Run && p.ID == q.ID }
