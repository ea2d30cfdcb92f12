package engine

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/salvage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A recovery rebuilds a lost cluster, and should restore what it can even if some Proxmox VE nodes are dead. Each dead node is
// recorded as a setback: a failure that the run continues past, and reports at its end.

// excludeUnreachableNodes removes unreachable nodes from a recovery, as --limit would. They stay excluded if they come
// back, because they have missed tasks.
func (e *Engine) excludeUnreachableNodes(ctx context.Context, b *book) {
	// A drill only tests the backups. It rebuilds no node, and so lacks the checkpoint that follows the rebuild.
	rebuildsNodes := slices.ContainsFunc(b.rb.Steps, func(s Step) bool { _, is := s.(*Checkpoint); return is })
	if !rebuildsNodes {
		return
	}
	if isRecovery := len(b.recoveryReporters()) > 0; !isRecovery {
		return
	}
	chosen := lists.Filter(b.rb.Cluster.Nodes, e.limitAllows)
	unreachable := lists.Filter(chosen, e.links.failed)
	if len(unreachable) == len(chosen) { // No node would be left, so let the plan fail with the connection errors.
		return
	}
	isExcluded := b.setbacks().SkipsNode
	for _, host := range unreachable {
		_, err := e.links.get(ctx, b.rb.Site, host)
		away, ok := errors.AsType[*transport.UnreachableError](err)
		// A machine that fails only at the login is not dead. It may still run the guests that the recovery would restore.
		if !ok || isExcluded(host) || failedAtLogin(away) {
			continue
		}
		e.links.exclude(away)
		why := strings.TrimPrefix(transport.Explain(err), host+": ")
		b.setbacks().Add(salvage.Setback{Subject: "node " + host, Node: host, Why: oneLineReason(nil, why), Failed: true})
		e.tell(ctx, noStep, host, event.Warning{Text: "the recovery continues without this node: " + why})
	}
	b.removeHostsFromTasks(isExcluded)
}
