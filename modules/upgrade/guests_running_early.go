package upgrade

import (
	"context"
	"fmt"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// lossReporter wraps the module guests_running, so that stopped guests are reported even if the run ends before that
// task. A node failure that stops guests usually ends the run too.
type lossReporter struct{ module.Module }

// ReportEarlyEnd warns about the guests that were running earlier in the run and are now down.
func (lossReporter) ReportEarlyEnd(ctx context.Context, t module.Target) {
	if len(guestHistories(t)) == 0 {
		return
	}
	w, err := readWholeCluster(ctx, t) // reading the cluster also updates the histories
	if err != nil {
		t.Warn("", "cannot verify that all guests still run: the cluster state cannot be read (check: pxrun status)")
		return
	}
	histories := guestHistories(t)
	readDrainRecords := sync.OnceValue(func() *ledger { // what the run's drains have done with each guest
		b := readBaseline(ctx, t)
		return &b.ledger
	})
	for _, g := range w.Guests {
		history := histories[g.ID]
		if history == nil { // the guest was never seen running
			continue
		}
		for _, o := range history.outages {
			// A guest that a drain has left on its node is expected to go down with the reboot.
			if entry, _ := readDrainRecords().Find(g.SID()); !entry.StaysOnDrainedNode() {
				t.Warn(o.node, o.describe(g))
			}
		}
		w.reportIfDown(ctx, t, g, history)
	}
}

// reportIfDown warns about a guest that no longer runs, and records its downtime. It skips a guest that somebody has
// stopped on purpose. h says where the run last saw the guest running.
func (w *world) reportIfDown(ctx context.Context, t module.Target, g guest.Guest, h *guestHistory) {
	down := module.Downtime{Guest: g.String(), How: "stopped", Least: true} // Least: the downtime has not ended
	n := w.Nodes[h.node]
	unreachable := n == nil || n.Err != nil
	switch {
	case h.running && !w.Online(h.node) && unreachable: // its node has failed, and is still down
		t.Warn(h.node, fmt.Sprintf("%s last ran on %s, which is offline", g, h.node))
		t.Record(h.node, down)
	case h.lostWithNode: // it ran until its node failed, so nobody can have stopped it there before a migration
		if onPurpose, _ := stoppedOnPurpose(ctx, t, g, h.since); !onPurpose { // in doubt it is reported
			t.Warn(h.node, fmt.Sprintf("%s went down with %s and is not running (check: %s status %d on %s)",
				g, h.node, g.Kind.Tool(), g.ID, g.Node))
			t.Record(h.node, down)
		}
	case !h.running && g.Lock == "": // it may have been stopped on h.node, and then migrated
		if onPurpose, _ := stoppedOnPurpose(ctx, t, g, h.since, h.node); !onPurpose {
			t.Warn(g.Node, fmt.Sprintf("%s is not running on %s, but was running before (check: %s status %d)",
				g, g.Node, g.Kind.Tool(), g.ID))
			t.Record(g.Node, down)
		}
	case !h.running: // it is locked
		t.Warn(g.Node, fmt.Sprintf("%s is not running on %s and is locked (%s)", g, g.Node, g.Lock))
		// A backup restarts a guest that it has shut down, but not a guest that has crashed.
		onPurpose, _ := stoppedOnPurpose(ctx, t, g, h.since, h.node)
		wasShutDown := onPurpose || isShutDownByBackup(ctx, t, g)
		backupWillRestartIt := g.Lock == "backup" && wasShutDown
		if !backupWillRestartIt {
			t.Record(g.Node, down)
		}
	}
}

func (o outage) describe(g guest.Guest) string {
	return fmt.Sprintf("%s went down with %s, for at most %s", g, o.node, humanize.Span(o.maxDuration))
}
