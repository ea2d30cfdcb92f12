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

// Suppose that pve3 is switched off for a repair, and the user has accepted that problem, for example with --accept. A runbook
// that configures all nodes should then skip pve3 instead of failing. But a runbook that makes a backup on pve3 alone must
// still fail. This file decides which nodes are skipped.
//
// A node is silent if it does not respond to pxrun. It is offline only if the other nodes confirm that. Proxmox VE nodes
// appear here as names, because the Go type node is a task.

// findAcceptedOffline returns the nodes of a cluster that the run skips, and records the acceptance for each.
func (e *Engine) findAcceptedOffline(ctx context.Context, b *book, cluster *inventory.Cluster) (skipped []offlineNode) {
	if e.cfg.FindOffline == nil {
		return nil
	}
	acceptances := checks.PolicyOf(e.cfg.Accepted, cluster.Name)
	silent := e.unresponsiveNodes(ctx, b, b.nodesAllowedOffline(cluster, acceptances))
	if len(silent) == 0 {
		return nil
	}
	// The target only provides connections and emits events, so any task will do.
	t := &target{e: e, b: b, n: b.selectedTasks()[0], hosts: b.inventory(cluster.Nodes)}
	for _, name := range e.cfg.FindOffline(ctx, cluster.Nodes, silent, t.Conn) {
		isNeeded := e.hasBegunWorkOn(name) || b.wouldLoseWorkWithout(name, silent)
		if isNeeded && !e.cfg.Compare { // A check for drift does no work, so it can skip any node.
			continue
		}
		offline := offlineNode{name: name}
		// Look up the acceptance that covers the node, and count it as used.
		offline.excuse, _ = acceptances.Observed(e.accepted.noteMatch).Excuses(offline.problem())
		offline.recordAcceptance(t)
		skipped = append(skipped, offline)
	}
	return skipped
}

// nodesAllowedOffline lists the nodes that the runbook uses, and whose absence the user has accepted.
func (b *book) nodesAllowedOffline(cluster *inventory.Cluster, acceptances checks.Policy) []string {
	isOwnCluster := b.rb.Cluster != nil && b.rb.Cluster.Name == cluster.Name
	usesAllNodes := isOwnCluster && slices.ContainsFunc(b.selectedTasks(), (*node).isClusterWide)
	return lists.Filter(cluster.Nodes, func(name string) bool {
		isUsed := usesAllNodes || slices.Contains(b.hosts, name)
		return isUsed && acceptances.WouldAllow(offlineNode{name: name}.problem())
	})
}

// hasBegunWorkOn reports whether a resumed run has worked on a node before. The node may be down because of that work, so
// the resume must not succeed without it.
func (e *Engine) hasBegunWorkOn(name string) bool {
	if e.hasTakenDown(name) {
		return true
	}
	return e.cfg.Past != nil && slices.ContainsFunc(e.cfg.Past.Progress, func(p progress.Entry) bool { return p.Host == name })
}

// wouldLoseWorkWithout reports whether skipping the named node would leave no responding host for the whole run, or for a task
// that cannot be postponed.
func (b *book) wouldLoseWorkWithout(name string, silent []string) bool {
	if hasNodeAndOnlySilentOnes(b.hosts, name, silent) {
		return true
	}
	return slices.ContainsFunc(b.selectedTasks(), func(task *node) bool {
		task.mu.Lock()
		defer task.mu.Unlock()
		return task.cannotBePostponed() && hasNodeAndOnlySilentOnes(task.hosts, name, silent)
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
