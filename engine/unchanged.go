package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
)

// This file handles commands that have run, and whose changed_when is false.

// ReportUnchanged implements traits.UnchangedReporter.
func (t *target) ReportUnchanged() {
	if t.output != nil {
		t.output.unchanged = true
	}
}

// discountChange reports whether the change that has just ended does not count, and withdraws its follow-ups if so.
func (r *run) discountChange(ctx context.Context, act *target, c module.Change) bool {
	if act.output == nil || !act.output.unchanged || c.Hook != "" {
		return false
	}
	if !act.n.hasScriptsAround() {
		r.withdrawChanges(ctx, act.n, act.asked, []module.Change{c})
	}
	return true
}

// hasScriptsAround reports whether the task has a before or after script. Those are changes whatever changed_when says.
func (n *node) hasScriptsAround() bool { return n.task.Before != nil || n.task.After != nil }

// neverChanges reports whether a task counts as unchanged even if the outcome of its command is unknown.
func (n *node) neverChanges(c *call) bool {
	return footprintOf(c.args).ChangedWhen.IsFalse() && !n.hasScriptsAround()
}
