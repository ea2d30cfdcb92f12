package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// Suppose that a before hook takes a host out of a load balancer, and registers an undo that puts the host back. Normally the
// matching after hook puts the host back, and the undo is dropped. If the undo is still pending, undo_rules.go decides whether
// it may run. This file collects two facts for that decision:
//
//  1. Whether there is a matching after hook. It cannot have run yet, or the undo would not be pending.
//  2. Whether later changes are still in place, such as an upgrade of the host, or a drain whose own undo has not run.
//
// Where to look for both depends on what the undo's temporary change was made for:
//
//	one task                     a task's own hook has registered the undo
//	the work on one host         a task in a rolling block has registered it, as a part of the block's hook or by itself
//	the whole run                anything else has registered it

// factsOf collects the facts about the undo p. n is the task that registered it, or nil for a runbook's own script.
func (u *undos) factsOf(p pendingUndo, n *node) undoFacts {
	u.mu.Lock()
	defer u.mu.Unlock()
	origin := p.Undo.Origin
	f := undoFacts{kind: origin.Kind, always: origin.Always}
	switch {
	case n != nil && origin.Hook != "": // for one task
		lastChange := u.lastChangeOfTask[taskOnHost{Step: n.task.Path, Host: n.actingHost(origin.Host)}]
		f.afterHookPending = origin.Hook == string(module.Before) && n.task.After != nil
		f.hasLaterChanges = u.hasLaterChangesOnHost(p, lastChange)
	case n != nil && n.isInRollingBlock(): // for the work on one host
		f.afterHookPending = n.matchingAfterHook() != nil
		f.afterHookExcluded = slices.ContainsFunc(u.r.b.afterHookTasks(n), (*node).isDeselected) // by an option such as --tags
		f.hasLaterChanges = u.hasLaterChangesOnHost(p, u.lastBlockWork[origin.Host])
	default: // for the whole run
		f.hasLaterChanges = u.waitsForUndoInRun(p)
	}
	return f
}

// hasLaterChangesOnHost gives fact 2 for one host. A process numbers its changes from 1, and lastChange is the latest one of the
// task or block. An undo from an earlier process has no number, so changes are assumed to have followed it.
func (u *undos) hasLaterChangesOnHost(p pendingUndo, lastChange int) bool {
	return p.predatesThisProcess() || p.changeNumber < lastChange || u.waitsForUndoOnHost(p)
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
