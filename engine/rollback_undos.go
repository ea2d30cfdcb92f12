package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// The failed upgrade will never run the undos of its hooks. The rollback runs these orphaned undos once the host is back in
// service. No task shows them, so the plan announces them in notes.

// orphanedUndos selects, from all pending undos, those that a rolling block must run after it has rolled back the host.
func (e *Engine) orphanedUndos(b *book, block *Rolling, host string, all []pendingUndo) []pendingUndo {
	if !b.rollsBack(block) {
		return nil
	}
	return lists.Filter(all, func(p pendingUndo) bool {
		return b.isFromTaskOfOtherRunbook(p, host) && e.isFailedUpgradeOf(b, p.Run, host, all)
	})
}

// isFromTaskOfOtherRunbook reports whether a task that b lacks has registered the undo for the host, in a hook or script.
func (b *book) isFromTaskOfOtherRunbook(p pendingUndo, host string) bool {
	origin := p.Undo.Origin
	if origin == nil { // One of pxrun's own modules has registered the undo.
		return false
	}
	belongsToTask := origin.Task != originOfRunbookScript
	return origin.Host == host && belongsToTask && b.taskOfUndo(p.Pending) == nil
}

// isFailedUpgradeOf reports whether runID is the upgrade that b rolls back on the host. An automatic rollback shares the ID of
// its upgrade. Any other upgrade is recognized by having left the host drained.
func (e *Engine) isFailedUpgradeOf(b *book, runID, host string, all []pendingUndo) bool {
	if isAutomatic := b.isRollback(); isAutomatic && runID == e.cfg.RunID {
		return true
	}
	return slices.ContainsFunc(all, func(p pendingUndo) bool {
		drainedHost, _, _ := strings.Cut(p.ID, "/") // The IDs of a drain's undos begin with the host.
		return p.Run == runID && drainedHost == host
	})
}

func (u *undos) runOrphanedUndos(ctx context.Context, orphans []pendingUndo) {
	for _, p := range slices.Backward(orphans) {
		if u.mayRevert() {
			u.runUndo(ctx, p)
		}
	}
}

// adoptRollbackDrain lets a resumed rollback revert the drain that its earlier process has begun, as that process would have done.
// It does nothing if the upgrade has left the host out of service, or if the rollback has begun to change its packages.
func (u *undos) adoptRollbackDrain(host string) {
	r := u.r
	if !r.b.isRollback() || slices.Contains(rollbacks.RollbacksIn(r.e.rollbacks.read())[r.e.cfg.RunID].Hosts, host) {
		return
	}
	isInherited := func(p pendingUndo) bool { return p.predatesThisProcess() && p.isBuiltIn() && p.Subject() == host }
	isForeign := func(p pendingUndo) bool {
		n := r.b.byPath(p.Step)
		return isInherited(p) && (p.Run != r.e.cfg.RunID || n == nil || !n.spec.Serves)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if slices.ContainsFunc(u.pending, isForeign) {
		return
	}
	for i, p := range u.pending {
		if isInherited(p) {
			u.changeCounter++
			u.pending[i].changeNumber, u.pending[i].changedHost = u.changeCounter, host
		}
	}
}
