package upgrade

import (
	"math"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// When a drained node reboots, Proxmox VE starts its guests that have the option onboot. This file selects the guests
// for which the drain turns that option off until the node returns to service:
//
//  1. Guests that were not running, and must stay stopped.
//  2. In a small cluster (one or two nodes), guests that would start out of order. If the drain stops a database with
//     order 1 and no onboot, the boot must not start the application with order 2.
//  3. Guests that need a "server", such as a storage VM, which is down with the node too.
//
// Running guests that provide network access or DNS are never selected, because pxrun may need them to reach the node.

// guestsNotToAutostart returns the guests that the node's boot must not start. The drain record l lists those that ran.
func (e emptying) guestsNotToAutostart(l *ledger) []guest.Guest {
	byOrder := lists.Map(e.guestsDelayedByOrder(l), guest.Guest.SID)
	return lists.Filter(e.w.Guests, func(g guest.Guest) bool {
		if _, ran := l.Find(g.SID()); ran && e.w.servers.Has(g.ID, infra.NetworkAccess, infra.SoleDNS) {
			return false
		}
		return slices.Contains(byOrder, g.SID()) || e.startsAfterServer(l, g)
	})
}

// guestsDelayedByOrder applies rules 1 and 2.
func (e emptying) guestsDelayedByOrder(record *ledger) []guest.Guest {
	if !e.w.isSmallCluster() {
		return e.keepStopped // here, rule 1 covers only guests that somebody has stopped meanwhile
	}
	// Find the first guest in the start order that the drain stops and the boot does not start.
	firstRankWithoutOnboot := math.MaxInt
	for _, g := range e.w.Guests {
		if entry, _ := record.Find(g.SID()); entry.Fate == rolling.StopsIt && !g.OnBoot {
			firstRankWithoutOnboot = min(firstRankWithoutOnboot, g.Startup.Rank())
		}
	}
	return lists.Filter(e.w.Guests, func(g guest.Guest) bool {
		if g.Node != e.node || !g.Autostarts() {
			return false // the boot would not start it anyway
		}
		entry, wasRunning := record.Find(g.SID())
		wouldStartTooEarly := entry.Fate == rolling.StopsIt && g.Startup.Rank() > firstRankWithoutOnboot
		return !wasRunning || wouldStartTooEarly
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
