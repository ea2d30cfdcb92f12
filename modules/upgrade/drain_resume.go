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

// readClusterWithRecords is look for those who choose nodes and targets: it also reads which nodes a drain has left out of service.
// Without HA only their ledgers tell.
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
			n.Err = err // it may be out, so it neither goes nor gets guests
		}
	}
	return w, nil
}

// drainRecordConn reads a node's ledger in the round trip of another read. A look uses all four sessions of a connection already.
type drainRecordConn struct {
	transport.Conn
	node      string
	onRecords func(open, closed *ledger, err error)
}

// Run runs c behind the read of the ledger.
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

// addEarlierDrains tells a proof what earlier drains of these nodes have done to guests.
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
