package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// A rollback reinstalls the package versions from before an upgrade. It drains and reboots nodes with the same modules as the
// upgrade. Those modules learn that they are part of a rollback through the interface rollbacks.Informed, which this file
// implements. t.n is the task that asks, and t.b is its runbook.

// RollsBack reports whether the task's rolling block has a task that downgrades packages. For a task outside a rolling
// block, it searches the built-in runbook to which the task belongs.
func (t *target) RollsBack() bool {
	if t.n.isInRollingBlock() {
		return t.b.rollsBack(t.n.block)
	}
	builtInRunbook := t.n.task.Procedure
	if builtInRunbook == "" { // The task is one of the site's own.
		return false
	}
	return slices.ContainsFunc(t.b.nodes, func(other *node) bool {
		return other.downgrades() && other.task.Procedure == builtInRunbook
	})
}

func (b *book) rollsBack(block *Rolling) bool {
	return slices.ContainsFunc(b.nodes, func(n *node) bool { return n.block == block && n.downgrades() })
}

// downgrades reports whether the task will run the module that installs the old packages.
func (n *node) downgrades() bool {
	isDowngradeModule := n.spec.Name == rollbacks.Module && n.spec.Purpose == module.Procedure
	return isDowngradeModule && n.isSelectedForRun()
}

// RollsItselfBack reports whether the task is part of the automatic rollback of this run's own upgrade.
func (t *target) RollsItselfBack() bool { return t.b.isRollback() }

// isRollback reports whether the runbook is the automatic rollback of a failed upgrade.
func (b *book) isRollback() bool { return b.rb.rescue }

// InRun reports whether the user's --limit, and the hosts of a calling runbook, include a host.
func (t *target) InRun(host string) bool {
	// An automatic rollback saves the user's limit, and then replaces Config.Limit with a narrower one.
	limit := t.e.rollbacks.userLimit
	if limit == nil {
		limit = &t.e.cfg.Limit
	}
	withinLimit := len(*limit) == 0 || slices.Contains(*limit, host)
	return withinLimit && !t.n.excludes(host)
}
