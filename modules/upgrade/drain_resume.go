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

// readClusterWithRecords reads the cluster state and each node's drain record. Callers that choose nodes and migration
// targets need the records: without HA, nothing else shows that a drain has left a node out of service.
func readClusterWithRecords(ctx context.Context, t module.Target, avoid string, away []string) (*world, error) {
	var mu sync.Mutex
	ledgers, latest, errs := map[string]*ledger{}, map[string]*ledger{}, map[string]error{}
	w, err := lookThrough(ctx, t, avoid, away, true, func(ctx context.Context, node string) (transport.Conn, error) {
		got := func(open, closed *ledger, err error) {
			mu.Lock()
			defer mu.Unlock()
			errs[node] = err
			if open != nil {
				ledgers[node], latest[node] = open, open
			} else if closed != nil {
				latest[node] = closed
			}
		}
		conn, err := t.Conn(ctx, node)
		if err != nil {
			got(nil, nil, err)
		}
		return drainRecordConn{conn, node, got}, err
	})
	if err != nil {
		return nil, err
	}
	w.ledgers, w.latest = ledgers, latest
	w.addRecordedServers(slices.Collect(maps.Values(ledgers))...)
	for node, err := range errs {
		if n := w.Nodes[node]; n != nil && n.Err == nil {
			n.Err = err // the node may be out of service, so it is neither drained nor used as a target
		}
	}
	return w, nil
}

// drainRecordConn is a connection that reads the node's drain record in the same round trip as another command.
// Reading the cluster state already uses all four sessions of a connection.
type drainRecordConn struct {
	transport.Conn
	node      string
	onRecords func(open, closed *ledger, err error)
}

// Run reads the drain record and then runs c, in one batch.
func (w drainRecordConn) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	results, err := w.Batch(ctx, []transport.Command{ledgerProbe, c})
	if len(results) == 0 {
		w.onRecords(nil, nil, fmt.Errorf("%s: cannot read %s: %w", w.node, ledgerFile, err))
		return transport.Result{}, err
	}
	w.onRecords(parseLedgers(w.node, results[0]))
	if err != nil {
		return transport.Result{}, err
	}
	return results[1], nil
}

// addEarlierDrains adds to the simulation's input what earlier drains of these nodes have done to guests.
func (w *world) addEarlierDrains(s *rolling.Situation, nodes []string) {
	s.Displaced = map[int]string{}
	s.Loads = map[string]guest.Load{}
	for _, node := range nodes {
		l := w.ledgers[node]
		if l == nil {
			continue
		}
		if !l.InPlace {
			s.Loads[node] = l.Load
		}
		s.Suspended = append(s.Suspended, l.SuspendedIDs(w.Site)...)
		for _, g := range w.Guests {
			if d, ok := l.Find(g.SID()); ok && ((d.MovesWithoutHA() && d.To == g.Node) || g.Managed.Service.MaintenanceNode == node) {
				s.Displaced[g.ID] = node
			}
		}
	}
}
