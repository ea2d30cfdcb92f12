package upgrade

import (
	"context"
	"fmt"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Suppose that pve3 crashes during an upgrade, and takes VM 100 down. The module guests_running would report that, but the crash
// usually ends the run before that task. This file reports such guests when a run ends early.
//
// The run keeps a history of each guest that it has seen running. The history says on which node and since when the guest last
// ran, and whether it was still running when that node last answered.

// lossReporter adds ReportEarlyEnd to the module guests_running.
type lossReporter struct{ module.Module }

// ReportEarlyEnd warns about the guests that have been down during the run, and about those that still are.
func (lossReporter) ReportEarlyEnd(ctx context.Context, t module.Target) {
	if len(guestHistories(t)) == 0 {
		return
	}
	w, err := readWholeCluster(ctx, t) // This also updates the histories.
	if err != nil {
		t.Warn("", "cannot verify that all guests still run: the cluster state cannot be read (check: pxrun status)")
		return
	}
	histories := guestHistories(t)
	readDrainRecords := sync.OnceValue(func() *ledger { return new(readBaseline(ctx, t).ledger) })
	for _, g := range w.Guests {
		history := histories[g.ID]
		if history == nil {
			continue
		}
		for _, pastOutage := range history.outages {
			// A guest that a drain has left on its node is expected to go down with the reboot.
			if entry, _ := readDrainRecords().Find(g.SID()); !entry.StaysOnDrainedNode() {
				t.Warn(pastOutage.node, pastOutage.describe(g))
			}
		}
		w.reportIfDown(ctx, t, g, history)
	}
}

// reportIfDown warns about a guest that no longer runs, and records its downtime. g.Node is where the guest is now, which
// differs from last.node after a migration. A stop whose cause cannot be read counts as unintended.
//
// The order of the cases matters. A failed node cannot update the history, so last.running is still true for its guests.
func (w *world) reportIfDown(ctx context.Context, t module.Target, g guest.Guest, last *guestHistory) {
	stillDown := module.Downtime{Guest: g.String(), How: "stopped", Least: true} // Least marks a downtime that has not ended.
	unreachable := w.Nodes[last.node] == nil || w.Nodes[last.node].Err != nil
	switch {
	case last.running && !w.Online(last.node) && unreachable: // Neither the cluster nor pxrun can reach the node.
		t.Warn(last.node, fmt.Sprintf("%s last ran on %s, which is offline", g, last.node))
		t.Record(last.node, stillDown)
	case last.lostWithNode: // The node has rebooted, and the guest has not run since.
		if onPurpose, _ := stoppedOnPurpose(ctx, t, g, last.since); !onPurpose {
			t.Warn(last.node, fmt.Sprintf("%s went down with %s and is not running (check: %s status %d on %s)",
				g, last.node, g.Kind.Tool(), g.ID, g.Node))
			t.Record(last.node, stillDown)
		}
	case last.running: // There is no sign of a stop.
	case g.Lock == "": // The guest has stopped while its node stayed up. The stop may be logged on g.Node or on last.node.
		if onPurpose, _ := stoppedOnPurpose(ctx, t, g, last.since, last.node); !onPurpose {
			t.Warn(g.Node, fmt.Sprintf("%s is not running on %s, but was running before (check: %s status %d)",
				g, g.Node, g.Kind.Tool(), g.ID))
			t.Record(g.Node, stillDown)
		}
	default: // The guest has stopped and is locked, for example by a backup or a failed migration.
		t.Warn(g.Node, fmt.Sprintf("%s is not running on %s and is locked (%s)", g, g.Node, g.Lock))
		if !backupWillRestartGuest(ctx, t, g, last) {
			t.Record(g.Node, stillDown)
		}
	}
}

// backupWillRestartGuest is true for a guest that was shut down for its backup, but not for one that has crashed during it.
func backupWillRestartGuest(ctx context.Context, t module.Target, g guest.Guest, last *guestHistory) bool {
	onPurpose, _ := stoppedOnPurpose(ctx, t, g, last.since, last.node)
	return (onPurpose || isShutDownByBackup(ctx, t, g)) && g.Lock == "backup"
}

func (o outage) describe(g guest.Guest) string {
	return fmt.Sprintf("%s went down with %s, for at most %s", g, o.node, humanize.Span(o.maxDuration))
}
