package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// The site's hooks and scripts register undos for their temporary changes. For example, a before hook takes a host out of a
// load balancer, and its undo puts the host back. This file decides what happens to such an undo when the work ends:
//
//  1. An undo that is marked "always" runs, whatever the outcome. But while pxrun is still reverting its own changes, such
//     as a drain, it follows rule 3, so that it does not run too early.
//  2. After a success, the undo is dropped, unless the after hook that should have reverted the change has not run.
//  3. After a failure, the undo runs, unless later changes are still in place: a half-upgraded host must stay out of the
//     load balancer. The undo then stays pending.

// workEnding says how the work that registered an undo has ended. That work is a task, a host's pass through a rolling
// block, or the run.
type workEnding int

const (
	notEnded  workEnding = iota
	reverting            // the work has failed, and pxrun has yet to revert its own temporary changes
	workFailed
	workSucceeded
)

func endingOf(succeeded bool) workEnding {
	if succeeded {
		return workSucceeded
	}
	return workFailed
}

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
	// afterHookPending means that the matching after hook has not run.
	// afterHookExcluded means that the user has excluded that hook.
	afterHookPending, afterHookExcluded bool
	// hasLaterChanges means that a later change, which may depend on this change, has not been reverted.
	hasLaterChanges bool
}

func (f undoFacts) decideUndoAction(end workEnding) undoAction {
	switch {
	case end == notEnded:
		return keepUndo
	case f.always && end != reverting:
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
	if f.kind == undo.AfterHook { // An after hook is written for successful work. Only the user can tell whether it is safe now.
		return keepUndo
	}
	if f.hasLaterChanges {
		return keepUndo
	}
	return runUndo
}

// factsOf collects the facts about an undo. n is its task, or nil for a runbook's own script. The changes of this process are
// numbered, and p.changeNumber is that of p's change. After an earlier process, later changes must be assumed.
//
// An after hook drops the undo when it runs. Since p is still pending, an after hook that exists has not run.
func (u *undos) factsOf(p pendingUndo, n *node) undoFacts {
	u.mu.Lock()
	defer u.mu.Unlock()
	o := p.Undo.Origin
	f := undoFacts{kind: o.Kind, always: o.Always}
	coversWholeRun := false
	switch {
	case n != nil && o.Hook != "": // The work is one task, in whose before or after hook the undo was registered.
		f.afterHookPending = o.Hook == string(module.Before) && n.task.After != nil
		lastChangeOfTask := u.lastChangeOfTask[taskOnHost{Step: n.task.Path, Host: n.actingHost(o.Host)}]
		f.hasLaterChanges = p.predatesThisProcess() || lastChangeOfTask > p.changeNumber
	case n != nil && n.isInRollingBlock(): // The work is that of a rolling block on one host.
		f.afterHookPending = n.matchingAfterHook() != nil
		f.afterHookExcluded = slices.ContainsFunc(u.r.b.afterHookTasks(n), (*node).isDeselected)
		f.hasLaterChanges = p.predatesThisProcess() || u.lastBlockWork[o.Host] > p.changeNumber
	default:
		coversWholeRun = true
	}
	f.hasLaterChanges = f.hasLaterChanges || isBlockedByOtherUndo(u.pending, p, coversWholeRun)
	return f
}

// isBlockedByOtherUndo reports whether another pending undo must run before p. all is ordered oldest first, and undos run
// newest first.
func isBlockedByOtherUndo(all []pendingUndo, p pendingUndo, coversWholeRun bool) bool {
	at := slices.IndexFunc(all, p.isSameUndo)
	for i, q := range all {
		sameHost := q.Subject() == p.Subject()
		later := i > at
		laterInRun := later && q.Run == p.Run
		var blocks bool
		switch origin := q.Undo.Origin; {
		case origin != nil: // q also belongs to a hook or script. It counts only if rule 3 would run it.
			isOrdinary := !origin.Always && origin.Kind != undo.AfterHook
			blocks = isOrdinary && laterInRun && sameHost
		case coversWholeRun: // q is one of pxrun's own, such as the end of a drain, and counts on any host.
			blocks = laterInRun
		default: // q is one of pxrun's own, and counts only on p's host.
			// One from an earlier process blocks in any order: it shows that the host is still out of service.
			blocks = sameHost && (later || q.predatesThisProcess())
		}
		if blocks {
			return true
		}
	}
	return false
}

func (p pendingUndo) predatesThisProcess() bool { return p.changeNumber == 0 }

func (p pendingUndo) isSameUndo(q pendingUndo) bool { return p.Run == q.Run && p.ID == q.ID }
