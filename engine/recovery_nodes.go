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
// recorded in book.ledger as a setback: a failure that the run continues past, and reports at its end.

// excludeUnreachableNodes removes unreachable nodes from a recovery, as --limit would. They stay excluded if they come
// back, because they have missed tasks. It does nothing in a drill, which changes no node and has no checkpoint.
func (e *Engine) excludeUnreachableNodes(ctx context.Context, b *book) {
	hasCheckpoint := slices.ContainsFunc(b.rb.Steps, func(s Step) bool { _, is := s.(*Checkpoint); return is })
	if !hasCheckpoint || len(b.recoveryReporters()) == 0 {
		return
	}
	chosen := lists.Filter(b.rb.Cluster.Nodes, e.limitAllows)
	unreachable := lists.Filter(chosen, e.links.failed)
	if len(unreachable) == len(chosen) {
		return
	}
	for _, node := range unreachable {
		_, err := e.links.get(ctx, b.rb.Site, node)
		away, ok := errors.AsType[*transport.UnreachableError](err)
		if !ok || b.ledger.Without(node) { // Without means that the node is already excluded.
			continue
		}
		if away.Phase == "host key" || away.Phase == "authenticate" { // the machine is running, and may be the old node
			continue
		}
		e.links.exclude(away)
		why := strings.TrimPrefix(transport.Explain(err), node+": ")
		b.ledger.Add(salvage.Setback{Subject: "node " + node, Node: node, Why: oneLineReason(nil, why), Failed: true})
		e.tell(ctx, "", node, event.Warning{Text: "the recovery continues without this node: " + why})
	}
	for _, n := range b.nodes {
		n.mu.Lock()
		n.hosts = slices.DeleteFunc(slices.Clone(n.hosts), b.ledger.Without)
		n.mu.Unlock()
	}
}
