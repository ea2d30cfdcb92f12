package upgrade

import (
	"context"
	"math"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// When a drained node reboots, Proxmox VE starts its guests that have the option onboot. This file selects the guests
// for which the drain turns that option off until the node returns to service:
//
//  1. Guests that were not running, and must stay stopped. A small cluster (one or two nodes) keeps all of them off.
//     A larger one only keeps off those that somebody has stopped during this run.
//  2. In a small cluster, guests that would start out of order. If the drain stops a database with
//     order 1 and no onboot, the boot must not start the application with order 2.
//  3. Guests that need a "server", such as a storage VM, which is down with the node too.
//
// Running guests that provide network access or DNS are never selected, because pxrun may need them to reach the node.

// guestsNotToAutostart returns the guests that the node's boot must not start. The drain record lists those that ran.
func (e emptying) guestsNotToAutostart(record *ledger) []guest.Guest {
	selected := lists.Map(slices.Concat(e.guestsToKeepStopped(record), e.guestsDelayedByOrder(record)), guest.Guest.SID)
	return lists.Filter(e.w.Guests, func(g guest.Guest) bool {
		if _, ran := record.Find(g.SID()); ran && e.w.servers.Has(g.ID, infra.NetworkAccess, infra.SoleDNS) {
			return false
		}
		return slices.Contains(selected, g.SID()) || e.startsAfterServer(record, g)
	})
}

// bootWouldStart reports whether the node's boot starts g. Despite onboot, it skips templates, HA guests and most
// locked guests.
func (e emptying) bootWouldStart(g guest.Guest) bool { return g.Node == e.node && g.Autostarts() }

// guestsToKeepStopped applies rule 1.
func (e emptying) guestsToKeepStopped(record *ledger) []guest.Guest {
	if !e.w.isSmallCluster() {
		return e.keepStopped
	}
	return lists.Filter(e.w.Guests, func(g guest.Guest) bool {
		_, wasRunning := record.Find(g.SID())
		return e.bootWouldStart(g) && !wasRunning
	})
}

// guestsDelayedByOrder applies rule 2.
func (e emptying) guestsDelayedByOrder(record *ledger) []guest.Guest {
	if !e.w.isSmallCluster() {
		return nil
	}
	// Find the first guest in the start order that the drain stops and the boot does not start.
	firstRankWithoutOnboot := math.MaxInt
	for _, g := range e.w.Guests {
		if entry, _ := record.Find(g.SID()); entry.Fate == rolling.StopsIt && !g.OnBoot {
			firstRankWithoutOnboot = min(firstRankWithoutOnboot, g.Startup.Rank())
		}
	}
	return lists.Filter(e.w.Guests, func(g guest.Guest) bool {
		entry, _ := record.Find(g.SID())
		wouldStartTooEarly := entry.Fate == rolling.StopsIt && g.Startup.Rank() > firstRankWithoutOnboot
		return e.bootWouldStart(g) && wouldStartTooEarly
	})
}

// startsAfterServer applies rule 3.
func (e emptying) startsAfterServer(record *ledger, g guest.Guest) bool {
	entry, _ := record.Find(g.SID())
	stoppedByDrain := entry.Fate == rolling.StopsIt
	startedByBoot := g.OnBoot && g.Node == e.node
	if !stoppedByDrain || !startedByBoot {
		return false
	}
	return slices.ContainsFunc(e.w.servers.Guests(), func(server guest.Guest) bool {
		serverEntry, _ := record.Find(server.SID())
		return serverEntry.DownWithNode() && e.w.servers.NeedsToStart(g, server.ID)
	})
}

// stoppedMeanwhile finds the guests of the node that somebody has stopped during the run, and that its boot would
// start. The drain keeps the result in e.keepStopped.
func (e emptying) stoppedMeanwhile(ctx context.Context, t module.Target) ([]guest.Guest, error) {
	var stopped []guest.Guest
	histories := guestHistories(t)
	for _, g := range e.w.Guests {
		history := histories[g.ID]
		stoppedDuringRun := history != nil && !history.running // only guests that were seen running have a history
		if !e.bootWouldStart(g) || !stoppedDuringRun {
			continue
		}
		if entry, _ := e.old.Find(g.SID()); entry.DownWithNode() { // e.old is the existing drain record
			continue // stopped for this drain
		}
		onPurpose, err := stoppedOnPurpose(ctx, t, g, history.since, history.node)
		if err != nil {
			return nil, err
		}
		if onPurpose {
			stopped = append(stopped, g)
		}
	}
	return stopped, nil
}

// whyNoAutostart returns the reason that the plan shows for a guest of guestsNotToAutostart. A guest that was running
// is selected by rule 3 or 2, and any other by rule 1.
func (e emptying) whyNoAutostart(record *ledger, g guest.Guest) string {
	if e.startsAfterServer(record, g) {
		return "the guest must wait for an infrastructure guest"
	}
	if _, ranBeforeDrain := record.Find(g.SID()); ranBeforeDrain {
		return "the guest must start after another guest that has no onboot"
	}
	if e.w.isSmallCluster() {
		return "the guest must stay stopped"
	}
	return "it was stopped outside this run"
}
