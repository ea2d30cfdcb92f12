package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// Suppose that a hook has taken a host out of a load balancer, and has registered an undo that puts the host back. To decide
// whether that undo runs, undo_rules.go needs two answers, which this file supplies:
//
//  1. Has an after hook yet to run? An after hook drops the undo when it runs, so for a pending undo it is enough that one exists.
//  2. Are later changes still in place? They may be the work that the hook has prepared, such as an upgrade, or other temporary
//     changes, such as a drain.

// factsOf collects the facts about the undo p. n is the task that registered it, or nil for a runbook's own script.
func (u *undos) factsOf(p pendingUndo, n *node) undoFacts {
	u.mu.Lock()
	defer u.mu.Unlock()
	origin := p.Undo.Origin
	f := undoFacts{kind: origin.Kind, always: origin.Always}
	switch {
	case n != nil && origin.Hook != "": // The undo comes from a task's hook, and lasts for that task.
		lastChange := u.lastChangeOfTask[taskOnHost{Step: n.task.Path, Host: n.actingHost(origin.Host)}]
		f.afterHookPending = origin.Hook == string(module.Before) && n.task.After != nil
		f.hasLaterChanges = p.mayPrecedeChange(lastChange) || u.waitsForUndoOnHost(p)
	case n != nil && n.isInRollingBlock(): // The undo lasts for the block's work on one host.
		lastChange := u.lastBlockWork[origin.Host]
		f.afterHookPending = n.matchingAfterHook() != nil
		f.afterHookExcluded = slices.ContainsFunc(u.r.b.afterHookTasks(n), (*node).isDeselected)
		f.hasLaterChanges = p.mayPrecedeChange(lastChange) || u.waitsForUndoOnHost(p)
	default: // The undo lasts for the whole run.
		f.hasLaterChanges = u.waitsForUndoInRun(p)
	}
	return f
}

// mayPrecedeChange reports whether p may be older than the change with the given number. A process numbers only its own changes,
// so it must assume that changes have followed an undo from an earlier process.
func (p pendingUndo) mayPrecedeChange(number int) bool {
	return p.predatesThisProcess() || p.changeNumber < number
}

// waitsForUndoOnHost reports whether another undo for p's host must run before p. Undos run newest first.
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

// waitsForScriptUndo reports whether newer is a script's undo that p must wait for. It must be of the same run and host.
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
