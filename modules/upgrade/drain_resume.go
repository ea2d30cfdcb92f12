package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/sourcegraph/conc"
)

// lookWithLedgers is look for those who choose nodes and targets: it also reads which nodes a drain has left out of service.
// Without HA only their ledgers tell.
func lookWithLedgers(ctx context.Context, t module.Target, avoid string, away []string) (*world, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	nodes := t.Cluster().Nodes
	ledgers, errs := make([]*ledger, len(nodes)), make([]error, len(nodes))
	var reads conc.WaitGroup
	for i, node := range nodes {
		if !slices.Contains(away, node) {
			reads.Go(func() { ledgers[i], errs[i] = readLedger(ctx, t, node) })
		}
	}
	w, err := look(ctx, t, avoid, away)
	reads.Wait()
	if err != nil {
		return nil, err
	}
	w.ledgers = map[string]*ledger{}
	for i, node := range nodes {
		if n := w.Nodes[node]; errs[i] != nil && n != nil && n.Err == nil {
			n.Err = errs[i] // it may be out, so it neither goes nor gets guests
		}
		if ledgers[i] != nil {
			w.ledgers[node] = ledgers[i]
		}
	}
	return w, nil
}

// addEarlierDrains tells a proof what earlier drains of these nodes have done to guests.
func (w *world) addEarlierDrains(s *rolling.Situation, nodes []string) {
	s.Displaced = map[int]string{}
	for _, node := range nodes {
		l := w.ledgers[node]
		if l == nil {
			continue
		}
		s.Suspended = append(s.Suspended, l.suspendedIDs(w.Site)...)
		for _, g := range w.Guests {
			if d, ok := l.find(g.SID()); ok && (d.Fate == fateMoved && d.To == g.Node || g.Managed.Service.MaintenanceNode == node) {
				s.Displaced[g.ID] = node
			}
		}
	}
}
