package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// A run may find nodes that are already drained, by itself or by an interrupted run. This file reads their drain
// records (type ledger), so that the plan continues from that state. A record is "open" while its node is out of
// service. After the node's return to service, the last record is kept as the "closed" one.

// readClusterWithRecords reads the cluster state and each node's drain record. Callers that choose nodes and migration
// targets need the records: without HA, nothing else shows that a drain has left a node out of service.
//
// The nodes in away are not contacted. Cluster-wide reads use another node than avoid, if there is one.
func readClusterWithRecords(ctx context.Context, t module.Target, avoid string, away []string) (*world, error) {
	const withLinks = false
	return readClusterWithOptionalLinks(ctx, t, avoid, away, withLinks)
}

// readClusterForCourse is readClusterWithRecords for a whole rolling block. Only a plan needs corosync's links, to
// preview the gates. In a run, the gates read the links themselves.
func readClusterForCourse(ctx context.Context, t module.Target, block module.Roll) (*world, error) {
	return readClusterWithOptionalLinks(ctx, t, "", slices.Concat(block.Away, block.Failed), block.Planning)
}

func readClusterWithOptionalLinks(ctx context.Context, t module.Target, avoid string, away []string, withLinks bool) (*world, error) {
	// The records share a round trip with the nodes' states, because reading the cluster already uses all four sessions of a connection.
	w, err := lookWith(ctx, t, avoid, away, withLinks, ledgerProbe)
	if err != nil {
		return nil, err
	}
	w.ledgers = map[string]*ledger{}
	w.latest = map[string]*ledger{}
	for _, s := range w.states {
		open, closed, err := drainRecordsOf(s)
		if open != nil {
			w.ledgers[s.Host], w.latest[s.Host] = open, open
		} else if closed != nil {
			w.latest[s.Host] = closed
		}
		if n := w.Nodes[s.Host]; n != nil && n.Err == nil {
			n.Err = err // the node may be out of service, so it is neither drained nor used as a target
		}
	}
	w.addRecordedServers(slices.Collect(maps.Values(w.ledgers))...) // infrastructure guests that a drain has stopped
	return w, nil
}

// drainRecordsOf parses the answer to the ledgerProbe that was sent ahead of a node's state.
func drainRecordsOf(s pve.NodeState) (open, closed *ledger, err error) {
	if len(s.Ahead.Results) == 0 {
		return nil, nil, fmt.Errorf("%s: cannot read %s: %w", s.Host, ledgerFile, cmp.Or(s.Ahead.Err, s.Err))
	}
	return parseLedgers(s.Host, s.Ahead.Results[0])
}

// addEarlierDrains tells the simulation of the remaining drains what earlier drains of these nodes have done: the load
// that each node had, the guests whose HA is suspended, and the original node of each migrated guest.
func (w *world) addEarlierDrains(s *rolling.Situation, nodes []string) {
	s.Displaced = map[int]string{}
	s.Loads = map[string]guest.Load{}
	for _, node := range nodes {
		record := w.ledgers[node]
		if record == nil {
			continue
		}
		if !record.InPlace { // a node that is upgraded in place still has its guests
			s.Loads[node] = record.Load
		}
		s.Suspended = append(s.Suspended, record.SuspendedIDs(w.Site)...)
		for _, g := range w.Guests {
			entry, recorded := record.Find(g.SID())
			movedByDrain := entry.MovesWithoutHA() && entry.To == g.Node
			movedByHA := g.Managed.Service.MaintenanceNode == node
			if recorded && (movedByDrain || movedByHA) {
				s.Displaced[g.ID] = node
			}
		}
	}
}
