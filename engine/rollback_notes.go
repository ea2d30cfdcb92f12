package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Suppose that a hook silences a host's monitoring before its upgrade, and registers an undo that ends the silence. The upgrade
// fails, and the host is rolled back. The upgrade will now never run that undo, so the undo is orphaned. The rollback runs it
// instead, once the host is back in service.
//
// This file finds and runs such undos. No task shows them, so the plan announces them in notes, as it does an automatic rollback.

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

// rollbackNote is shown in the plan of a rolling block that rolls back failed hosts automatically.
const rollbackNote = "If a node fails or has an incident after its installation, it is rolled back without another " +
	"approval, even outside the window. The rollback may drain and reboot the node again, with the same guest policies. A VM that has " +
	"started on a newer QEMU needs the policy \"shutdown\"."

// announceRollback adds notes to the plan of a rolling block: the block's own, rollbackNote, and one for each orphaned undo.
// It fails the plan of a script that asks for an automatic rollback.
func (p *planner) announceRollback(block *Rolling, bp *BlockPlan) {
	notes := slices.Clone(block.Notes)
	hasAutomaticRollback := len(block.Rollback) > 0
	if hasAutomaticRollback && len(bp.Order) > 0 {
		notes = append(notes, rollbackNote)
	}
	for _, host := range bp.Order { // the hosts with work
		for _, orphan := range p.e.orphanedUndos(p.b, block, host, p.e.inherited()) {
			const format = "When %s is back in service, pxrun runs a pending undo of run %s: %s."
			notes = append(notes, fmt.Sprintf(format, host, orphan.Run, orphan.Undo.Summary))
		}
	}
	bp.Impact.Warnings = slices.Concat(bp.Impact.Warnings, notes)
	if details := bp.Showing; details != nil && len(notes) > 0 { // the tables and notes that the plan shows for the block
		details.Notes = slices.Concat(details.Notes, notes)
	}
	if hasAutomaticRollback && p.b.scripted {
		bp.Error = `on_node_failure = "rollback" is not available in a script: ` +
			`catch the failure with pcall(), and call task("rollback")`
	}
}
