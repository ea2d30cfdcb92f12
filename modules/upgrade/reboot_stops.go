package upgrade

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/incidents"
)

// On one or two nodes, guests often cannot migrate and must shut down instead. With defer_stops, the drain leaves them
// running during the installation, and only notes them in the drain record. The module reboot shuts them down just
// before the reboot, with the drain's own code (type emptying). If no reboot is needed, they never stop.

// deferredStops plans the shutdowns that this run's drain of the node has postponed, if there are any.
func deferredStops(ctx context.Context, t module.Target, node string, args rebootArgs) ([]module.Change, error) {
	block, cluster := t.Block(), t.Cluster()
	isOneOfAtMostTwo := cluster != nil && len(cluster.Nodes) <= 2 && slices.Contains(cluster.Nodes, node)
	if block == nil || !isOneOfAtMostTwo {
		return nil, nil
	}
	if block.Planning {
		return predictStops(ctx, t, node), nil
	}
	record, err := readLedger(ctx, t, node)
	if err != nil {
		return nil, err
	}
	deferredByThisRun := record != nil && record.Deferred != nil && record.Run == t.Run()
	if !deferredByThisRun {
		return nil, nil
	}
	w, err := readClusterAfterStarts(ctx, t, node, block.Out())
	// A rollback goes on without the cluster's state, because its reboot may restore the quorum. That is safe: the reboot
	// is refused if a guest still runs.
	if err != nil && rollbacks.Tolerates(t).NoQuorum {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	switchedOff := emptying{node: node, w: w}.findSwitchedOff(ctx, t)
	return deferredStopChanges(w, node, record, args, switchedOff), nil
}

// deferredStopChanges plans three steps: check that the node may reboot, shut the guests down, and ensure that they are down.
//
// All three steps set Change.Prepares, so that the guests start again if the run fails before the reboot. Once a later
// change without Prepares has begun, the engine no longer reverts the shutdowns.
func deferredStopChanges(w *world, node string, record *ledger, args rebootArgs, switchedOff []guest.Guest) []module.Change {
	drain := emptying{
		node: node, w: w, old: record, workers: record.Deferred.Workers, keepStopped: switchedOff,
		args: drainArgs{Shutdown: record.Deferred.Shutdown, Wait: args.Wait},
	}
	if !record.Deferred.LockIsDefault {
		drain.args.Lock = &record.Deferred.Lock
	}
	stopping, updatedRecord := selectDeferredGuests(w, node, record)
	shutdowns := drain.planShutdowns(&updatedRecord, stopping)
	if len(shutdowns) == 0 {
		return nil
	}
	for i := range shutdowns {
		shutdowns[i].Prepares = true
		// After a failure, restart the guest even if the installed update keeps the node out of service.
		shutdowns[i].Interim = true
	}
	checkGates := module.Change{
		ID: node + "/stops", Host: node, Action: module.Run, Imperative: true, Prepares: true,
		Summary: "check that " + node + " may reboot, before any guest stops",
		Apply: func(ctx context.Context, t module.Target) error {
			if err := checkGuestTools(ctx, t, node, stopping); err != nil {
				return module.Untouched(err)
			}
			if err := drain.checkRebootGates(ctx, t, args, lists.Map(stopping, guest.Guest.SID)); err != nil {
				return module.Untouched(err)
			}
			return writeLedger(ctx, t, updatedRecord)
		},
	}
	ensureStopped := module.Change{
		ID: node + "/stops/census", Host: node, Action: module.Run, Imperative: true, Prepares: true,
		Summary: "record which guests still run on " + node,
		Apply: func(ctx context.Context, t module.Target) error {
			return drain.ensureGuestsStopped(ctx, t, stopping)
		},
	}
	return slices.Concat([]module.Change{checkGates}, shutdowns, []module.Change{ensureStopped})
}

// selectDeferredGuests returns the running guests whose shutdown was postponed. It also returns a drain record that lists
// them as stopped by pxrun (StopsIt), so that the node's return to service starts them.
func selectDeferredGuests(w *world, node string, record *ledger) (stopping []guest.Guest, updatedRecord ledger) {
	var entries []ledgerGuest
	for _, g := range w.Guests {
		entry, _ := record.Find(g.SID())
		wasPostponed := entry.AtReboot == rolling.Shutdown
		if runs, _ := w.Runs(g); runs && g.Node == node && wasPostponed {
			entry.Fate = rolling.StopsIt
			stopping = append(stopping, g)
			entries = append(entries, entry)
		}
	}
	return stopping, record.With(entries)
}

// checkGuestTools refuses to stop guests if the update has broken a tool that must start them again. A rollback is
// exempt, because its reboot may be the repair.
func checkGuestTools(ctx context.Context, t module.Target, node string, stopping []guest.Guest) error {
	if rollbacks.Tolerates(t).BrokenTools {
		return nil
	}
	var tools []string
	for _, g := range stopping {
		tools = lists.AppendNew(tools, g.Kind.Tool())
	}
	for _, tool := range tools {
		list := transport.Command{Argv: []string{tool, "list"}, Timeout: askTimeout}
		if runOn(ctx, t, node, "list guests", list) != nil {
			// One failed command is not enough to refuse. CheckNode confirms the failure, and tolerates it if it is accepted or
			// older than the update. The zero time says that no guests are waiting to return to the node.
			_, err := incidents.CheckNode(ctx, t, node, time.Time{}, func() {})
			return err
		}
	}
	return nil
}

// ensureGuestsStopped shuts down once more any guest that was restarting and has come up again.
//
// Every read of the cluster also updates the run's history of each guest (census.go). So a read must follow the last
// shutdown, or the guests would count as having gone down with the node.
func (e emptying) ensureGuestsStopped(ctx context.Context, t module.Target, stopped []guest.Guest) error {
	w, err := readClusterAfterStarts(ctx, t, e.node, t.Block().Out())
	if err != nil {
		return err
	}
	up := lists.Filter(stopped, func(g guest.Guest) bool {
		runs, _ := w.Runs(g)
		return runs
	})
	for _, g := range up {
		if err := e.shutDown(ctx, t, g); err != nil {
			return err
		}
	}
	if len(up) > 0 {
		_, err = look(ctx, t, e.node, t.Block().Out()) // reads the cluster, and so records these stops too
	}
	return err
}

// predictStops announces what deferredStops may do, so that the approved plan covers it.
func predictStops(ctx context.Context, t module.Target, node string) []module.Change {
	w, err := readWholeCluster(ctx, t)
	if err != nil || !w.isSmallCluster() { // drain reports a cluster that cannot be read
		return nil
	}
	return []module.Change{{
		ID: node + "/stops", Host: node, Action: module.Run, Imperative: true,
		Summary: "shut down the guests that remain on " + node + ", in their startup order", Predicted: "only if the node reboots",
		Apply: rejectForecast,
	}}
}

// checkRebootGates checks the gates of a reboot before the guests in running are stopped.
func (e emptying) checkRebootGates(ctx context.Context, t module.Target, args rebootArgs, running []string) error {
	o := gateOptionsOf(ctx, t, e.node, args)
	// These guests are about to stop, so the gates must not object to them.
	o.Stay = append(o.Stay, running...)
	// Settle is how long to wait for a closed gate. A real run, unlike a plan, waits longer if a guest is locked.
	const isRealRun = true
	o.Settle = e.gateWait(t, isRealRun)
	o.BackupWait = e.args.backupWait(t)
	refusals, _, err := mayReboot(ctx, t, e.node, o)
	if err != nil {
		return err
	}
	if len(refusals) > 0 {
		return whileDrained(refusals) // makes the engine check that the node is still drained
	}
	if refusals := gates.NextBoot(ctx, t, e.node, boot.Ahead{}); len(refusals) > 0 {
		return refusals
	}
	return askGatesBeforeReboot(ctx, t, e.node)
}
