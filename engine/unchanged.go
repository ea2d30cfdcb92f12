package engine

import (
	"context"
)

// A command normally counts as a change. Before it starts, the engine therefore leaves a note on the host that the task's
// follow-ups, such as a restart, are pending. But changed_when may decide afterwards that the command has changed nothing, for
// example because it printed "already up to date". This file then keeps the command from counting, and withdraws the note.

// ReportUnchanged implements module.Output. A module calls it when changed_when has turned out false.
func (t *target) ReportUnchanged() {
	if collectsOutput := t.output != nil; collectsOutput {
		t.output.unchanged = true
	}
}

// discount is called after each change. If the module has called ReportUnchanged, it returns true. It then also withdraws
// the note, unless a script of the task still counts as a change.
func (c *runningChange) discount(ctx context.Context) (unchanged bool) {
	if c.writable.output == nil || !c.writable.output.unchanged {
		return false
	}
	if isFromHook(c.Change) { // c is the task's before or after script, and not the command.
		return false
	}
	if !c.n.hasBeforeOrAfterScript() {
		c.writable.withdrawChanges(ctx, c.Change)
	}
	return true
}

// neverChanges reports whether it is known in advance that a task will not count as changed, because it has
// "changed_when = false". Such a task needs no note at all.
func (n *node) neverChanges(c *call) bool {
	return footprintOf(c.args).ChangedWhen.IsFalse() && !n.hasBeforeOrAfterScript()
}

// hasBeforeOrAfterScript reports whether the task has a script that counts as a change, whatever changed_when says.
func (n *node) hasBeforeOrAfterScript() bool { return n.task.Before != nil || n.task.After != nil }
