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
	record, _ := readLedger(ctx, w.t, w.host) // nil has no servers; the checks report a node that does not answer
	if !slices.ContainsFunc(record.Servers(), ledgerGuest.DownWithNode) {
		return nil
	}
	// Another run's drain is left alone, unless the task is meant for any drained node (only_drained).
	if record.Run != w.t.Run() && !w.args.OnlyDrained {
		return nil
	}
	// Wait until the basic checks pass. Then start the servers as the return to service would.
	isBasic := func(v gates.Verdict) bool { return slices.Contains(basicChecks, v.Gate) }
	if err := w.within(ctx, w.args.Within, isBasic); err != nil {
		return err
	}
	outOfService := w.t.Block().Out()
	cluster, err := readClusterWithRecords(ctx, w.t, w.host, outOfService)
	if err != nil {
		return err
	}
	// Ignored lists the guests whose HA the drain has suspended. Starting one of them would also restore its HA, which must
	// stay suspended for now.
	recordWithoutHA := *record
	recordWithoutHA.Ignored = nil
	timeouts := releaseArgs{Start: startLimit, Move: w.args.Within}
	returnToService := filling{node: w.host, w: cluster, l: recordWithoutHA, args: timeouts}
	for _, entry := range returnToService.inStartOrder() {
		if err := returnToService.startServer(ctx, w.t, entry); err != nil {
			return err
		}
	}
	return nil
}

// startServer starts a guest of the drain record if it is a server that went down with the node and is still stopped.
func (f filling) startServer(ctx context.Context, t module.Target, entry ledgerGuest) error {
	g, stillStopped := f.down(entry)
	isServer := len(entry.Serves) > 0
	if !stillStopped || !isServer || !entry.DownWithNode() || g.Node != f.node {
		return nil
	}
	// If the drain has left the guest running, a user may have stopped it on purpose. It then stays stopped.
	if entry.StaysOnDrainedNode() {
		drainedAt := f.l.Since
		if onPurpose, err := stoppedOnPurpose(ctx, t, g, drainedAt); onPurpose || err != nil {
			return err
		}
	}
	module.Tell(t, f.node, fmt.Sprintf("starting %s, which provides %s", g, f.w.servers.Provides(g.ID)))
	return f.start(ctx, t, g, entry, nil)
}
