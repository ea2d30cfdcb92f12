package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// A node that is upgraded in place moves no guest, so the capacity of the other nodes does not matter. This file reads
// less for such a node. Whenever it finds anything unusual, the whole cluster is read instead.

// readBeforeInPlace reads what the record of an upgrade in place needs: the guests, which of them run, and HA. The
// gates read the votes, the tasks and Ceph afterwards. It returns nil if the whole cluster must be read.
func (a drainArgs) readBeforeInPlace(ctx context.Context, t module.Target, node string, away []string) *world {
	if !a.decideDrain(t, nil).InPlace || t.Cluster() == nil || rollbacks.Tolerates(t).BrokenNodes {
		return nil
	}
	if record, err := readLedger(ctx, t, node); err != nil || record != nil {
		return nil
	}
	site, err := moves.ReadFrom(ctx, t, node)
	if err != nil || !slices.Contains(site.Names(), node) {
		return nil
	}
	// How long the gates wait for a locked guest depends on the cluster's servers.
	if slices.ContainsFunc(site.Guests, func(g guest.Guest) bool { return g.Lock != "" }) {
		return nil
	}
	asked := lists.Filter(t.Cluster().Nodes, func(name string) bool { return site.Online(name) && !slices.Contains(away, name) })
	site.Nodes = readRunningOn(ctx, t, asked)
	w := &world{Site: site, actor: node}
	w.askIdleMachines(ctx, t)
	if starting, err := w.readStartingGuests(ctx, t, node); err != nil || len(starting) > 0 {
		return nil
	}
	return w
}

// readBeforeReturn reads the cluster for a node's return to service. After an upgrade in place it asks only that node,
// provided that all recorded guests still run there.
func readBeforeReturn(ctx context.Context, t module.Target, node string, record *ledger) (*world, error) {
	if record.InPlace && t.Cluster() != nil {
		others := lists.Filter(t.Cluster().Nodes, func(name string) bool { return name != node })
		w, err := look(ctx, t, node, others)
		if err == nil && w.silence == "" && w.runsAllGuestsOf(record, node) {
			return w, nil
		}
	}
	return look(ctx, t, node, t.Block().Out())
}

// runsAllGuestsOf reports whether every guest of a record that still exists runs on the node.
func (w *world) runsAllGuestsOf(record *ledger, node string) bool {
	for _, g := range w.Guests {
		runs, _ := w.Runs(g)
		runsHere := runs && g.Node == node
		if _, recorded := record.Find(g.SID()); recorded && !runsHere {
			return false
		}
	}
	return true
}
