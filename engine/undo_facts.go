package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// This file finds out whether it is safe to run an undo that a hook or script has registered. For example:
//
//  1. A before hook takes pve1 out of a load balancer, and registers the undo "add pve1 again".
//  2. pxrun does the main work: it drains and upgrades pve1.
//  3. An after hook adds pve1 again, and the undo is discarded.
//
// If the before hook fails, the undo can run at once. If the main work fails, the undo must wait, or a half-upgraded host would
// get traffic. So undo_rules.go, which decides, needs two facts: whether the main work has left changes in place
// (hasLaterChanges), and whether an after hook has yet to run (afterHookPending). If an after hook exists, it has yet to run,
// because step 3 would have discarded the undo.

// factsOf collects the facts about the undo p. n is the task that registered p, or nil for a Lua runbook's own script.
func (u *undos) factsOf(p pendingUndo, n *node) undoFacts {
	u.mu.Lock()
	defer u.mu.Unlock()
	origin := p.Undo.Origin
	f := undoFacts{kind: origin.Kind, always: origin.Always}
	switch {
	case n != nil && origin.Hook != "": // p is from a hook inside task n, so the main work is that task.
		lastChange := u.lastChangeOfTask[taskOnHost{Step: n.task.Path, Host: n.actingHost(origin.Host)}]
		f.afterHookPending = origin.Hook == string(module.Before) && n.task.After != nil
		f.hasLaterChanges = u.hasLaterChangesOnHost(p, lastChange)
	case n != nil && n.isInRollingBlock(): // p is from task n itself. The main work is the block's work on the host.
		f.afterHookPending = n.matchingAfterHook() != nil
		f.afterHookExcluded = slices.ContainsFunc(u.r.b.afterHookTasks(n), (*node).isDeselected) // by an option such as --tags
		f.hasLaterChanges = u.hasLaterChangesOnHost(p, u.lastBlockWork[origin.Host])
	default: // The main work is the rest of the run.
		f.hasLaterChanges = u.waitsForUndoInRun(p)
	}
	return f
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
