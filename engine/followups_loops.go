package engine

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A run leaves a note on the host for each change whose follow-up task has yet to run, and for each follow-up that has run.
// Notes name tasks by path. In a loop over task results, a path contains only the index of its item, and the items may differ
// between runs: index 0 was the disk sda, and is now sdb. The follow-up for sda must not be applied to sdb, so a note also has
// a digest of the item (Note.LoopItem), which this file compares.

// hasOtherItem reports whether a task works on another item than it did when a note was written.
func (b *book) hasOtherItem(n *node, note followup.Note, s Scope) bool {
	t := b.taskAsDeclared(n)
	if note.LoopItem == "" || t.LoopItem == nil || !hostsOverlap(note.Host, s.Host.Name) {
		return false
	}
	item := t.LoopItem(b.followUpScope(n, s)) // That scope includes the changes of earlier runs.
	now := itemDigest(note.Token, item)       // The token is the salt. An unknown item gives "".
	return now != "" && now != note.LoopItem
}

// checkLoopItem refuses a follow-up in a loop that is pending for another item.
func (b *book) checkLoopItem(n *node, s Scope) diag.List {
	for _, change := range b.dueFollowUps().changesToFollowUp(n, s.Host.Name, s.Item) {
		if n.task.LoopItem != nil && b.hasOtherItem(b.byPath(change.Step), change, s) {
			const format = "Task %q is pending since run %s, but the items of its loop have changed. " +
				"Run `pxrun resume %[2]s`. Alternatively, do the task's work manually, then remove %s.* from /var/lib/pxrun/owed " +
				"or ~/.local/state/pxrun/owed on %s."
			detail := fmt.Sprintf(format, n.task.Name, change.Run, change.Token, change.Machine)
			return diag.Error("Follow-up of another item", detail, n.task.Range)
		}
	}
	return nil
}

// hasNewLoopItem reports whether a follow-up is in a loop, and no earlier run has completed it for its present item.
func (b *book) hasNewLoopItem(n *node, s Scope) bool {
	notes := b.dueFollowUps().completions[followUpOn{n, n.hostKey(s.Host.Name)}]
	completes := func(note followup.Note) bool { return isItemCompletion(note) && !b.hasOtherItem(n, note, s) }
	return n.task.LoopItem != nil && !slices.ContainsFunc(notes, completes)
}
