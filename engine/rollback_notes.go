package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// The plan announces two things about rollbacks in notes, because no task shows them:
//
//  1. An upgrade may start a rollback without another approval.
//  2. A rollback runs the orphaned undos of the failed upgrade. For example, a hook has silenced a host's monitoring until the
//     upgrade finishes. The upgrade will never finish, so the rollback ends the silence when the host is back in service.

// rollbackNote is shown in the plan of a rolling block that rolls back failed hosts automatically.
const rollbackNote = "If a node fails or has an incident after its installation, it is rolled back without another " +
	"approval, even outside the window. The rollback may drain and reboot the node again, with the same guest policies. A VM that has " +
	"started on a newer QEMU needs the policy \"shutdown\"."

// announceRollback adds those notes to the plan of a rolling block. It fails the plan of a script that asks for a rollback.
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

// orphanedUndos selects a host's orphaned undos from all pending undos. There are none unless the block is a rollback.
func (e *Engine) orphanedUndos(b *book, block *Rolling, host string, all []pendingUndo) []pendingUndo {
	if blockIsRollback := b.rollsBack(block); !blockIsRollback {
		return nil
	}
	return lists.Filter(all, func(p pendingUndo) bool {
		origin := p.Undo.Origin // nil for the undos of pxrun's own modules
		isFromHookOnHost := origin != nil && origin.Host == host && origin.Task != ""
		if !isFromHookOnHost || b.taskOfUndo(p.Pending) != nil { // The rollback's own tasks resolve their undos as usual.
			return false
		}
		// The undo must be from the failed upgrade: this very run, or a run that has left the host drained.
		rollsBackOwnRun := b.isRollback() && p.Run == e.cfg.RunID
		isDrainBySameRun := func(other pendingUndo) bool {
			drainedHost, _, _ := strings.Cut(other.ID, "/") // The IDs of a drain's undos begin with the host.
			return other.Run == p.Run && drainedHost == host
		}
		return rollsBackOwnRun || slices.ContainsFunc(all, isDrainBySameRun)
	})
}

func (u *undos) runOrphanedUndos(ctx context.Context, orphans []pendingUndo) {
	for _, p := range slices.Backward(orphans) {
		if u.mayRevert() {
			u.runUndo(ctx, p)
		}
	}
}
