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

// Suppose that pve1 is upgraded in place, which means that its guests keep running on it.
// An ordinary upgrade reads the whole cluster into a world (the function look), to find other nodes for the guests.
// Here no guest moves, so this file reads less, both before and after the upgrade. If it finds anything unusual, the whole
// cluster is read after all.

// readBeforeInPlace reads the guests and the state of HA, which the node's drain record will store. It returns nil if the caller
// must read the whole cluster. The unavailable nodes are being upgraded or have failed, and are not contacted.
func (a drainArgs) readBeforeInPlace(ctx context.Context, t module.Target, node string, unavailable []string) *world {
	if !a.beginsOrdinaryInPlace(ctx, t, node) {
		return nil
	}
	site, err := moves.ReadFrom(ctx, t, node)
	if err != nil || !slices.Contains(site.Names(), node) {
		return nil
	}
	// The gates need the whole cluster to decide how long they wait for a locked guest.
	if slices.ContainsFunc(site.Guests, func(g guest.Guest) bool { return g.Lock != "" }) {
		return nil
	}

	// Find out which guests really run.
	isAvailable := func(name string) bool { return site.Online(name) && !slices.Contains(unavailable, name) }
	site.Nodes = readRunningOn(ctx, t, lists.Filter(t.Cluster().Nodes, isAvailable))
	w := &world{Site: site, actor: node} // The actor is the node that runs the commands for the cluster.
	w.askIdleMachines(ctx, t)            // A VM whose QEMU runs only for a backup counts as stopped.
	if starting, err := w.readStartingGuests(ctx, t, node); err != nil || len(starting) > 0 {
		return nil
	}
	return w
}

// beginsOrdinaryInPlace reports whether the node's work can be done in place, the run expects no broken nodes, and the node has
// no drain record yet.
func (a drainArgs) beginsOrdinaryInPlace(ctx context.Context, t module.Target, node string) bool {
	workWithoutRecord := a.decideDrain(t, nil)
	if !workWithoutRecord.InPlace || t.Cluster() == nil || rollbacks.Tolerates(t).BrokenNodes {
		return false
	}
	record, err := readLedger(ctx, t, node)
	return err == nil && record == nil
}

// readBeforeReturn reads the cluster for a node's return to service.
func readBeforeReturn(ctx context.Context, t module.Target, node string, record *ledger) (*world, error) {
	if record.InPlace && t.Cluster() != nil {
		if w, suffices := readOnlyUpgradedNode(ctx, t, node, record); suffices {
			return w, nil
		}
	}
	unavailable := t.Block().Out()
	return look(ctx, t, node, unavailable)
}

// readOnlyUpgradedNode contacts no other node. That suffices unless Ceph fails to answer, or a guest has stopped or moved.
func readOnlyUpgradedNode(ctx context.Context, t module.Target, node string, record *ledger) (_ *world, suffices bool) {
	skippedNodes := lists.Filter(t.Cluster().Nodes, func(name string) bool { return name != node })
	w, err := look(ctx, t, node, skippedNodes)
	if err != nil {
		return nil, false
	}
	cephFailsToAnswer := w.silence != ""
	return w, !cephFailsToAnswer && w.runsAllGuestsOf(record, node)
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
