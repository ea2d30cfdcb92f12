package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
)

// An ordinary runbook skips a Proxmox VE node if all of these hold:
//
//  1. The user has accepted, with --accept, that the node may be offline.
//  2. It does not respond (it is silent), and the other nodes confirm that it is offline (Config.FindOffline).
//  3. The run can do without it: it has not worked on the node, and no work would be left without any host.
//
// The Go type node is a task. Proxmox VE nodes appear here as names, or as offlineNode.

// findAcceptedOffline returns the nodes of a cluster that are off and accepted, and that the runbook can do without.
func (e *Engine) findAcceptedOffline(ctx context.Context, b *book, cluster *inventory.Cluster) (found []offlineNode) {
	if e.cfg.FindOffline == nil {
		return nil
	}
	// The policy has the user's acceptances. AllowsHypothetical only asks. Excuses also tells noteMatch that an acceptance was used.
	policy := checks.PolicyOf(e.cfg.Accepted, cluster.Name).Observed(e.accepted.noteMatch)
	readsCluster := b.rb.Cluster != nil && b.rb.Cluster.Name == cluster.Name && slices.ContainsFunc(b.selectedTasks(), (*node).isClusterWide)
	accepted := lists.Filter(cluster.Nodes, func(name string) bool {
		concerned := readsCluster || slices.Contains(b.hosts, name)
		return concerned && policy.AllowsHypothetical(offlineNode{name: name}.problem())
	})
	silent := e.unresponsiveNodes(ctx, b, accepted)
	if len(silent) == 0 {
		return nil
	}
	// The target only provides connections and emits events, so any task will do.
	t := &target{e: e, b: b, n: b.selectedTasks()[0], hosts: b.inventory(cluster.Nodes)}
	for _, name := range e.cfg.FindOffline(ctx, cluster.Nodes, silent, t.Conn) {
		needed := e.hasTakenDown(name) || e.hasWorkedOn(name) || b.hasWorkOnlyFor(silent, name)
		if needed && !e.cfg.Compare { // A check for drift does no work, so it can skip any node.
			continue
		}
		o := offlineNode{name: name}
		o.excuse, _ = policy.Excuses(o.problem())
		o.recordAcceptance(t)
		found = append(found, o)
	}
	return found
}

// hasWorkedOn reports whether a resumed run has begun work on a node. The node may be down because of that work, so
// the resume must not succeed without it.
func (e *Engine) hasWorkedOn(name string) bool {
	return e.cfg.Past != nil && slices.ContainsFunc(e.cfg.Past.Progress, func(p progress.Entry) bool { return p.Host == name })
}

// hasWorkOnlyFor reports whether the named node has work for which no responding host is left. That work is either the whole
// run, or a task that cannot be postponed.
func (b *book) hasWorkOnlyFor(silent []string, name string) bool {
	return hasNodeAndOnlySilentOnes(b.hosts, name, silent) || slices.ContainsFunc(b.selectedTasks(), func(n *node) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.cannotBePostponed() && hasNodeAndOnlySilentOnes(n.hosts, name, silent)
	})
}

// hasNodeAndOnlySilentOnes reports whether hosts includes the named node, and no host that responds.
func hasNodeAndOnlySilentOnes(hosts []string, name string, silent []string) bool {
	responds := func(host string) bool { return !slices.Contains(silent, host) }
	return slices.Contains(hosts, name) && !slices.ContainsFunc(hosts, responds)
}

// cannotBePostponed is true for commands, checks and procedures, on which later tasks may rely, as on a backup. A task that
// only declares a state can wait until the node is online.
func (n *node) cannotBePostponed() bool {
	worksOnSilentHosts := n.spec.MayBeAway // Such a task, like one that powers a node on, is meant for this very case.
	runsArbitraryCode := traits.Of(n.task.Module).Effects&traits.Opaque != 0
	return n.spec.Purpose != module.State || worksOnSilentHosts || runsArbitraryCode
}
