package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A run can continue without a Proxmox VE node that is switched off, if the user accepts that problem with --accept. Before
// planning, leaveOutOffline finds such nodes and removes them from the hosts of all tasks. If the runbook has tasks that examine
// the whole cluster (finders), as an upgrade does, the rules of offline_finders.go apply. Otherwise those of
// offline_accepted.go do.
//
// The Go type node is a task of the runbook (book). Proxmox VE nodes appear here as names, or as offlineNode.

// leaveOutOffline takes the nodes that are off out of the run. It reads nothing if all nodes answer.
func (e *Engine) leaveOutOffline(ctx context.Context, b *book) {
	tasks := b.selectedTasks()
	// A task that powers nodes on (Wakes) needs the offline ones. A recovery excludes nodes itself: see recovery.go.
	needsAll := func(n *node) bool { return n.spec.Wakes || traits.Of(n.task.Module).NeedsEveryNode }
	if len(tasks) == 0 || len(b.recoveryReporters()) > 0 || slices.ContainsFunc(tasks, needsAll) {
		return
	}
	checksForDrift := e.cfg.Compare
	if finders := b.offlineFinders(); len(finders) > 0 && !checksForDrift {
		e.leaveOutByFinders(ctx, b, finders)
		return
	}
	var found []offlineNode
	for _, cluster := range b.rb.Site.Clusters {
		found = append(found, e.findAcceptedOffline(ctx, b, cluster)...)
	}
	if len(found) > 0 {
		b.excludeOfflineNodes(found)
	}
}

// unresponsiveNodes are those of the named nodes that show no sign of life. A node that rejects the login is running.
func (e *Engine) unresponsiveNodes(ctx context.Context, b *book, names []string) (silent []string) {
	failures := wait.All(names, e.cfg.Dials, func(name string) error {
		_, err := e.links.get(ctx, b.rb.Site, name)
		return err
	})
	for i, err := range failures {
		away, ok := errors.AsType[*transport.UnreachableError](err)
		if ok && !failedAtLogin(away) {
			silent = append(silent, names[i])
		}
	}
	return silent
}

func failedAtLogin(err *transport.UnreachableError) bool {
	return err.Phase == "host key" || err.Phase == "authenticate"
}

func (b *book) excludeOfflineNodes(nodes []offlineNode) {
	b.offline = nodes
	b.removeHostsFromTasks(b.isOffline)
}

func (b *book) removeHostsFromTasks(remove func(host string) bool) {
	for _, n := range b.nodes {
		n.mu.Lock()
		n.hosts = slices.DeleteFunc(slices.Clone(n.hosts), remove)
		n.mu.Unlock()
	}
}

func (b *book) isOffline(host string) bool {
	return slices.ContainsFunc(b.offline, func(o offlineNode) bool { return o.name == host })
}

// OfflineNodes implements offline.Informed.
func (t *target) OfflineNodes() []string {
	return lists.Map(t.b.offline, func(o offlineNode) string { return o.name })
}

// selectedTasks returns the tasks that neither --tags nor --only excludes.
func (b *book) selectedTasks() []*node {
	return lists.Filter(b.nodes, (*node).isSelectedForRun)
}
