package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// In a loop over task results, a task's path contains only the index of its item, and the items may differ between
// runs. This file prevents a pending follow-up of an earlier run (see pendingFollowUps) from being applied to a
// different item that now has the same index.

// hasOtherItem reports whether a task works on another item than it did when a note was written.
func (b *book) hasOtherItem(n *node, note followup.Note, s Scope) bool {
	t := cmp.Or(b.followUps.declared[n], n.task)
	if note.LoopItem == "" || t.LoopItem == nil || !hostsOverlap(note.Host, s.Host.Name) {
		return false
	}
	now := itemDigest(note.Token, t.LoopItem(b.followUpScope(n, s)))
	return now != "" && now != note.LoopItem
}

// checkLoopItem refuses a follow-up in a loop that is pending for another item.
func (b *book) checkLoopItem(n *node, s Scope) diag.List {
	for _, change := range b.dueFollowUps().changesToFollowUp(n, s.Host.Name, s.Item) {
		if n.task.LoopItem != nil && b.hasOtherItem(b.byPath(change.Step), change, s) {
			return diag.Error("Follow-up of another item", fmt.Sprintf("Task %q is pending since run %s, but the items of its loop have changed. "+
				"Run `pxrun resume %[2]s`. Alternatively, do the task's work manually, then remove %s.* from /var/lib/pxrun/owed "+
				"or ~/.local/state/pxrun/owed on %s.", n.task.Name, change.Run, change.Token, change.Machine), n.task.Range)
		}
	}
	return nil
}

// hasNewLoopItem reports whether a follow-up is in a loop, and no earlier run has completed it for its present item.
func (b *book) hasNewLoopItem(n *node, s Scope) bool {
	notes := b.dueFollowUps().completions[followUpOn{n, n.hostKey(s.Host.Name)}]
	completes := func(note followup.Note) bool { return note.FinishedTask == "" && !b.hasOtherItem(n, note, s) }
	return n.task.LoopItem != nil && !slices.ContainsFunc(notes, completes)
}
