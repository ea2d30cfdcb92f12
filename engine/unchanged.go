package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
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

// resetUnchanged is called before each change, because ReportUnchanged is about one change only.
func (c *runningChange) resetUnchanged() {
	if output := c.writable.output; output != nil && output.unchanged {
		output.unchanged = false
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
	c.writable.output.discounted = append(c.writable.output.discounted, c.n.made(c.Change))
	hasOtherChanges := c.n.spec.Replans || c.n.hasBeforeOrAfterScript()
	if !hasOtherChanges {
		c.writable.withdrawChanges(ctx, c.Change)
	}
	return true
}

// dropDiscounted removes the changes that do not count from the outcome. A task with several passes has kept its note so far,
// because any later change could still count.
func (a *attempt) dropDiscounted(ctx context.Context) {
	discounted := a.writable.output.discounted
	for _, change := range discounted {
		if i := slices.Index(a.outcome.done[a.doneEarlier:], change); i >= 0 {
			a.outcome.done = slices.Delete(a.outcome.done, a.doneEarlier+i, a.doneEarlier+i+1)
		}
	}
	if a.n.spec.Replans && !a.n.hasBeforeOrAfterScript() && !a.hasChanged() {
		a.writable.withdrawChanges(ctx, lists.Map(discounted, func(m made) module.Change { return module.Change{Host: m.host} })...)
	}
}

// neverChanges reports whether it is known in advance that a task will not count as changed, because it has
// "changed_when = false". Such a task needs no note at all.
func (n *node) neverChanges(c *call) bool {
	return footprintOf(c.args).ChangedWhen.IsFalse() && !n.hasBeforeOrAfterScript()
}

// hasBeforeOrAfterScript reports whether the task has a script that counts as a change, whatever changed_when says.
func (n *node) hasBeforeOrAfterScript() bool { return n.task.Before != nil || n.task.After != nil }
