package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// A bad update can leave no node able to report the state of the guests, as on a single node whose pmxcfs no longer
// starts. No drain can be planned then. But the node that got the update is usually still drained, so a rollback can
// begin there without that state.
//
// The first two functions are the fallbacks for a read of the cluster that has failed with readErr. They return that
// error if they cannot help. A module.Roll is the progress of the rolling block, and its Away nodes are being worked on.

// courseWithoutClusterState returns the order of the nodes, with an already drained node as the next one.
func courseWithoutClusterState(ctx context.Context, t module.Target, r module.Roll, readErr error) (module.Course, error) {
	waiting := nodesAwaitingRollback(t, r)
	drained := drainedAmong(ctx, t, waiting)
	nodeInProgress := len(r.Away) > 0
	if len(drained) == 0 || nodeInProgress {
		return module.Course{}, readErr
	}
	c := module.Course{Order: lists.AppendNew(slices.Clone(drained), waiting...), Next: drained[:1]}
	c.Impact.Warnings = []string{"No node has quorum and a readable /etc/pve. pxrun applies the guest policies when " +
		drained[0] + " is back."}
	return c, nil
}

// drainWithoutClusterState plans the drain of a node that courseWithoutClusterState has chosen. It only assigns the
// existing drain record to this run.
func drainWithoutClusterState(ctx context.Context, t module.Target, args drainArgs, readErr error) ([]module.Change, error) {
	if !rollbacks.Tolerates(t).NoQuorum {
		return nil, readErr
	}
	record, err := readLedger(ctx, t, t.Host().Name)
	if err != nil || record == nil {
		return nil, readErr
	}
	if record.Run == t.Run() {
		return nil, nil
	}
	record.TakeOver(t.Run())
	record.QuorumLoss = args.QuorumLoss // this run's setting replaces that of the earlier run
	writeRecord := emptying{node: record.Node}.note(*record)
	return []module.Change{writeRecord}, nil
}

// nodesAwaitingRollback returns the nodes whose rollback has not begun. It returns nil if the rolling block is not a
// rollback.
func nodesAwaitingRollback(t module.Target, r module.Roll) (nodes []string) {
	for _, h := range r.Hosts {
		begun := slices.Contains(slices.Concat(r.Away, r.Done, r.Failed), h.Name)
		hasWork := h.Idle == ""
		isRollback := rollbacks.Tolerates(t).BrokenNodes
		if isRollback && hasWork && !begun {
			nodes = append(nodes, h.Name)
		}
	}
	return nodes
}

// drainedAmong returns those of the nodes that have a drain record.
func drainedAmong(ctx context.Context, t module.Target, nodes []string) []string {
	return lists.Filter(nodes, func(node string) bool {
		l, err := readLedger(ctx, t, node)
		return err == nil && l != nil
	})
}
