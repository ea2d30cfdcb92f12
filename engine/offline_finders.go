package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Some tasks, such as those of an upgrade, examine every Proxmox VE node of the cluster. Such a task (a finder) can confirm that
// a node which does not respond (a silent node) is offline. For each offline node, the first rule that applies decides:
//
//  1. This run has taken it down, or all hosts of its rolling block are silent. It stays in the run, as an unreachable host.
//  2. The user has accepted the problem, with --accept or the older argument tolerate. The node is skipped.
//  3. A finder is in a rolling block, and the plan needs the node. The plan is refused.
//  4. Otherwise it stays in the run.
//
// The Go type node is a task. Proxmox VE nodes appear here as names, or as offlineNode.

// assumedExcuse replaces a missing --accept, so that planning continues and the refused plan also shows its other problems.
const assumedExcuse = "caused by an offline node"

// leaveOutByFinders applies these rules, and removes the skipped and the refused nodes from the hosts of all tasks.
func (e *Engine) leaveOutByFinders(ctx context.Context, b *book, finders []*node) {
	silent := e.unresponsiveNodes(ctx, b, b.rb.Cluster.Nodes)
	if len(silent) == 0 {
		return
	}
	t := &target{e: e, b: b, n: finders[0], hosts: b.inventory(b.rb.Cluster.Nodes)}
	policy := t.AcceptPolicy().With(checks.Overrides{Tolerate: e.toleratedNodes(b, finders)})
	hasRollingFinder := slices.ContainsFunc(finders, (*node).isInRollingBlock)
	finder, _ := t.n.task.Module.NewArgs().(offline.Finder)
	var excluded []offlineNode
	for _, name := range finder.FindOffline(ctx, t, silent) {
		o := offlineNode{name: name}
		excuse, excused := policy.Excuses(o.problem())
		switch {
		case e.hasTakenDown(name), b.hasBlockOnlyFor(silent, name):
			// Rule 1: the node stays in the run.
		case excused:
			// Rule 2: the node is skipped.
			o.excuse = excuse
			o.recordAcceptance(t)
			excluded = append(excluded, o)
		case hasRollingFinder && b.requiresNode(name):
			// Rule 3: the node is marked, so that addOffline will refuse the plan.
			excluded = append(excluded, offlineNode{name: name, excuse: checks.Excuse{Text: assumedExcuse}, refused: true})
		}
	}
	b.excludeOfflineNodes(excluded)
}

// offlineFinders are the tasks that examine every node of the cluster.
func (b *book) offlineFinders() []*node {
	return lists.Filter(b.selectedTasks(), func(n *node) bool {
		_, finds := n.task.Module.NewArgs().(offline.Finder)
		return finds && b.rb.Cluster != nil
	})
}

// toleratedNodes collects the old argument tolerate from the tasks of rolling blocks.
func (e *Engine) toleratedNodes(b *book, tasks []*node) (names []string) {
	for _, n := range tasks {
		hosts, _, _ := e.hostsOf(b, n, Scope{})
		if !n.isInRollingBlock() || len(hosts) == 0 {
			continue
		}
		args, _ := n.argumentsOf(e.scope(b, n, b.host(hosts[0]), nil, nil))
		if tolerating, ok := args.(offline.Tolerating); ok {
			names = append(names, tolerating.ToleratedNodes()...)
		}
	}
	return names
}

// hasTakenDown reports whether this run was working on a node when it was interrupted. The resume must finish that work.
func (e *Engine) hasTakenDown(name string) bool {
	_, open := e.earlierTerms().Find(func(h event.HostTerms) bool { return h.Host == name && h.Open })
	return open && e.cfg.Past != nil
}

// hasBlockOnlyFor reports whether the named node is in a rolling block whose hosts are all silent. Skipping them would turn
// "pxrun maintenance NODE" into a success that has done nothing.
func (b *book) hasBlockOnlyFor(silent []string, name string) bool {
	return slices.ContainsFunc(b.offlineFinders(), func(n *node) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.isInRollingBlock() && hasNodeAndOnlySilentOnes(n.hosts, name, silent)
	})
}

// requiresNode reports whether the plan fails without a node. The preflight check of a built-in runbook reads every node,
// whatever --limit says.
func (b *book) requiresNode(name string) bool {
	if slices.Contains(b.hosts, name) {
		return !b.canContinueWithout(&transport.UnreachableError{Host: name})
	}
	return slices.ContainsFunc(b.selectedTasks(), func(n *node) bool {
		isBuiltIn := n.task.Procedure != ""
		return isBuiltIn && n.spec.Name == "preflight"
	})
}
