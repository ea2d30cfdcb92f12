package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// Tasks such as the drain also run during a rollback, which reinstalls the package versions from before an upgrade. Their
// modules learn about the rollback through the interface rollbacks.Informed, which this file implements.

// RollsBack reports whether the task's rolling block or built-in runbook rolls packages back.
func (t *target) RollsBack() bool {
	if t.n.block != nil {
		return t.b.rollsBack(t.n.block)
	}
	own := t.n.task.Procedure
	return own != "" && slices.ContainsFunc(t.b.nodes, func(n *node) bool {
		return n.downgrades() && n.task.Procedure == own
	})
}

// RollsItselfBack reports whether the task is part of the automatic rollback of this run's own upgrade.
func (t *target) RollsItselfBack() bool { return t.b.rb.rescue }

// InRun reports whether the user's --limit includes a host. It ignores the narrower limit of an automatic rollback.
func (t *target) InRun(host string) bool {
	limit := *cmp.Or(t.e.rollbacks.limit, &t.e.cfg.Limit)
	return len(limit) == 0 || slices.Contains(limit, host)
}

func (b *book) rollsBack(block *Rolling) bool {
	return slices.ContainsFunc(b.nodes, func(n *node) bool { return n.block == block && n.downgrades() })
}

func (n *node) downgrades() bool {
	return n.spec.Name == rollbacks.Module && n.spec.Purpose == module.Procedure && n.left == ""
}
