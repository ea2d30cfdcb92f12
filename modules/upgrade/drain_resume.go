package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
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
	records := &drainRecordCollector{t: t, open: map[string]*ledger{}, latest: map[string]*ledger{}, errs: map[string]error{}}
	// lookThrough reads the cluster. It runs one command on each node through records.connect, which fills records.
	w, err := lookThrough(ctx, t, avoid, away, withLinks, records.connect)
	if err != nil {
		return nil, err
	}
	w.ledgers, w.latest = records.open, records.latest
	w.addRecordedServers(slices.Collect(maps.Values(records.open))...) // infrastructure guests that a drain has stopped
	for node, err := range records.errs {
		if n := w.Nodes[node]; n != nil && n.Err == nil {
			n.Err = err // the node may be out of service, so it is neither drained nor used as a target
		}
	}
	return w, nil
}

// drainRecordCollector gathers the drain records by node, while the nodes are read in parallel.
type drainRecordCollector struct {
	t module.Target

	mu     sync.Mutex
	open   map[string]*ledger
	latest map[string]*ledger // the open record, or else the closed one
	errs   map[string]error
}

func (r *drainRecordCollector) connect(ctx context.Context, node string) (transport.Conn, error) {
	conn, err := r.t.Conn(ctx, node)
	if err != nil {
		r.add(node, nil, nil, err)
	}
	return drainRecordConn{Conn: conn, node: node, records: r}, err
}

func (r *drainRecordCollector) add(node string, open, closed *ledger, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errs[node] = err
	if open != nil {
		r.open[node], r.latest[node] = open, open
	} else if closed != nil {
		r.latest[node] = closed
	}
}

// drainRecordConn is a connection that reads the node's drain record in the same round trip as another command.
// Reading the cluster state already uses all four sessions of a connection.
type drainRecordConn struct {
	transport.Conn
	node    string
	records *drainRecordCollector
}

// Run reads the drain record and then runs c, in one batch.
func (w drainRecordConn) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	results, err := w.Batch(ctx, []transport.Command{ledgerProbe, c})
	if len(results) == 0 {
		w.records.add(w.node, nil, nil, fmt.Errorf("%s: cannot read %s: %w", w.node, ledgerFile, err))
		return transport.Result{}, err
	}
	open, closed, parseErr := parseLedgers(w.node, results[0])
	w.records.add(w.node, open, closed, parseErr)
	if err != nil {
		return transport.Result{}, err
	}
	return results[1], nil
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
