package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// If no node of a cluster can be reached, the checks of the cluster can only repeat that as refusals, and some wait for minutes
// before they do. So once an unreachable host blocks the plan, those checks are left out, and the plan fails as unreachable.

// hasLostCluster reports whether an unreachable host blocks the plan so far, and no node of the runbook's cluster can be reached.
func (p *planner) hasLostCluster(ctx context.Context) bool {
	isBlocked := slices.ContainsFunc(p.plan.Tasks, func(t TaskPlan) bool {
		return !t.Continue && slices.ContainsFunc(t.Hosts, func(h HostPlan) bool { return h.Unreachable && h.hasError() })
	})
	if !isBlocked || p.b.rb.Cluster == nil {
		return false
	}
	answers := wait.All(p.b.rb.Cluster.Nodes, p.e.cfg.Dials, func(node string) bool {
		_, err := p.e.links.get(ctx, p.b.rb.Site, node)
		return err == nil
	})
	return !slices.Contains(answers, true)
}

// failsWithLostCluster reports whether a cluster-wide check or procedure gets its first host's connection error instead of a plan.
func (p *planner) failsWithLostCluster(ctx context.Context, n *node) bool {
	return n.isClusterWide() && n.spec.Purpose != module.State && !n.spec.MayBeAway && p.hasLostCluster(ctx)
}
