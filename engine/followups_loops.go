package engine

import (
	"fmt"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// Suppose that a loop over the disks that a command has listed partitions each disk, and a follow-up task then formats it.
// The run stops after partitioning item 0, sda, and leaves a note on the host that this change needs its follow-up. In the
// next run, item 0 is sdb, which must not be formatted in place of sda.
//
// Each note therefore has a digest of its item. This file compares that digest with the present item, for two kinds of note:
//  1. If a pending change was made for another item, the follow-up is refused.
//  2. If the follow-up was completed for another item, that completion does not count.
//
// Task.LoopItem evaluates the item, and is nil outside such loops.

// refuseIfPendingForOtherItem applies rule 1.
func (b *book) refuseIfPendingForOtherItem(followUp *node, s Scope) diag.List {
	if followUp.task.LoopItem == nil {
		return nil
	}
	for _, change := range b.dueFollowUps().changesToFollowUp(followUp, s.Host.Name, s.Item) {
		taskThatChanged := b.byPath(change.Step)
		if b.isNoteOfOtherItem(change, taskThatChanged, s) {
			const format = "Task %q is pending since run %s, but the items of its loop have changed. " +
				"Run `pxrun resume %[2]s`. Alternatively, do the task's work manually, then remove %s.* from /var/lib/pxrun/owed " +
				"or ~/.local/state/pxrun/owed on %s."
			detail := fmt.Sprintf(format, followUp.task.Name, change.Run, change.Token, change.Machine)
			return diag.Error("Follow-up of another item", detail, followUp.task.Range)
		}
	}
	return nil
}

// lacksCompletionForLoopItem applies rule 2. It reports whether a follow-up in a loop has no completion for its present item.
func (b *book) lacksCompletionForLoopItem(followUp *node, s Scope) bool {
	if followUp.task.LoopItem == nil {
		return false
	}
	onThisHost := followUpOn{node: followUp, host: followUp.hostKey(s.Host.Name)}
	for _, note := range b.dueFollowUps().completions[onThisHost] {
		// The list also has notes that the task as a whole has finished. Only the notes about single items count here.
		if isItemCompletion(note) && !b.isNoteOfOtherItem(note, followUp, s) {
			return false
		}
	}
	return true
}

// isNoteOfOtherItem reports whether the task that wrote a note is known to have a different item now.
func (b *book) isNoteOfOtherItem(note followup.Note, writer *node, s Scope) bool {
	evaluateItem := b.taskAsDeclared(writer).LoopItem
	if note.LoopItem == "" || evaluateItem == nil || !hostsOverlap(note.Host, s.Host.Name) {
		return false // There is no item to compare, or the note is about another host.
	}
	withEarlierChanges := b.followUpScope(writer, s)
	salt := note.Token
	presentDigest := itemDigest(salt, evaluateItem(withEarlierChanges))
	isKnown := presentDigest != ""
	return isKnown && presentDigest != note.LoopItem
}
