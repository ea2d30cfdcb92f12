package upgrade

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// A "server" is a guest that the cluster itself needs, such as a VM that exports an NFS storage. Guests that went down
// with a node normally start when it returns to service, after its health checks. But these checks may need a server,
// for example to find all storages active. So the health check (type waiting) starts the servers early.

// basicChecks pass on a node that can start guests. The others may need a guest: storages, mounts and the clock.
var basicChecks = []string{checkKernel, gates.WellAnswers, gates.WellPmxcfs, gates.WellMember, gates.WellServices, gates.WellNetwork}

// startServers starts the servers that went down with the node, according to its drain record.
func (w *waiting) startServers(ctx context.Context) error {
	record, _ := readLedger(ctx, w.t, w.host) // the checks report a node that does not answer
	if !slices.ContainsFunc(record.Servers(), ledgerGuest.DownWithNode) {
		return nil
	}
	// Another run's drain is left alone, unless the task is meant for any drained node (only_drained).
	if record.Run != w.t.Run() && !w.args.OnlyDrained {
		return nil
	}
	// Wait until the node can start guests. Then start the servers as the return to service would.
	isBasic := func(v gates.Verdict) bool { return slices.Contains(basicChecks, v.Gate) }
	if err := w.within(ctx, w.args.Within, isBasic); err != nil {
		return err
	}
	now, err := readClusterWithRecords(ctx, w.t, w.host, w.t.Block().Out())
	if err != nil {
		return err
	}
	f := filling{node: w.host, w: now, l: *record, args: releaseArgs{Start: startLimit, Move: w.args.Within}}
	f.l.Ignored = nil // hide the guests whose HA the drain has suspended, so that HA stays suspended for now
	for _, d := range f.inStartOrder() {
		if err := f.startServer(ctx, w.t, d); err != nil {
			return err
		}
	}
	return nil
}

// startServer starts a guest of the drain record if it is a server that went down with the node and is still stopped.
func (f filling) startServer(ctx context.Context, t module.Target, entry ledgerGuest) error {
	g, down := f.down(entry)
	isServer := len(entry.Serves) > 0
	if !down || !isServer || !entry.DownWithNode() || g.Node != f.node {
		return nil
	}
	// The drain left such a guest running, so a user may have stopped it on purpose.
	if entry.StaysOnDrainedNode() {
		if byHand, err := stoppedOnPurpose(ctx, t, g, f.l.Since); byHand || err != nil {
			return err
		}
	}
	module.Tell(t, f.node, fmt.Sprintf("starting %s, which provides %s", g, f.w.servers.Provides(g.ID)))
	return f.start(ctx, t, g, entry, nil)
}
