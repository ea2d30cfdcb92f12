package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
)

// A command with changed_when may turn out to have changed nothing. Its module then calls ReportUnchanged, and the engine calls
// discountChange when the command has ended. The two share t.output, which holds what a command reports in one attempt, and is
// nil outside an attempt, unless a plan needs a command's output.

// ReportUnchanged implements traits.UnchangedReporter.
func (t *target) ReportUnchanged() {
	if t.output != nil {
		t.output.unchanged = true
	}
}

// discountChange reports whether the change that has just ended does not count.
func (r *run) discountChange(ctx context.Context, t *target, c module.Change) bool {
	wasReportedUnchanged := t.output != nil && t.output.unchanged
	if !wasReportedUnchanged || isFromHook(c) { // The report is about the command, and not about its before or after script.
		return false
	}
	if !t.n.hasScriptsAround() { // The task has changed nothing at all, so cancel the note that makes its follow-ups pending.
		r.withdrawChanges(ctx, t.n, t.currentCall(), []module.Change{c})
	}
	return true
}

// hasScriptsAround reports whether the task has a before or after script. Those are changes whatever changed_when says.
func (n *node) hasScriptsAround() bool { return n.task.Before != nil || n.task.After != nil }

// neverChanges reports whether a task counts as unchanged even if the outcome of its command is unknown.
func (n *node) neverChanges(c *call) bool {
	return footprintOf(c.args).ChangedWhen.IsFalse() && !n.hasScriptsAround()
}
