package upgrade

import (
	"cmp"
	"context"
	_ "embed"

	"github.com/pxrun/pxrun/engine/module"
	blockwatch "github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// A running VM can migrate to a node with newer versions of QEMU and Proxmox VE, but not safely to one with older
// versions. During an upgrade the nodes differ, so the simulation of the drains (package rolling) needs the versions
// that each node will have afterwards. This file completes them in rolling.Node.Work, and handles the guests that the
// same rule keeps from returning to their node.

// addDowngrades sets the older versions that the nodes will have after a rollback, as in the simulation of the whole
// rolling block.
func (w *world) addDowngrades(t module.Target, nodes []rolling.Node) {
	roll := blockwatch.RollOf(t)
	for i, n := range nodes {
		h, _ := roll.Find(n.Name)
		planned := []rolling.Node{{Name: n.Name, Work: workOf(h)}}
		w.keepVersions(planned) // fills in the versions that do not change
		later := planned[0].Work.Versions()
		if now := w.Nodes[n.Name]; now != nil && later.Behind(now.Versions()) {
			work := &nodes[i].Work
			work.QEMU, work.Server, work.Manager = later.QEMU, later.Server, later.Manager
		}
	}
}

// expectCurrentVersions fills in the target versions of nodes whose package lists are old. It assumes that they will
// get the same versions as a node that is known to be up to date, and no newer ones.
func (w *world) expectCurrentVersions(nodes []rolling.Node) {
	var current guest.Versions
	for _, n := range nodes {
		upToDate := n.Work.Packages == 0 && !n.Work.Unsure
		if now := w.Nodes[n.Name]; now != nil && upToDate {
			current.QEMU = newest(current.QEMU, now.QEMU)
			current.Manager = newest(current.Manager, now.Manager)
		}
	}
	for i, n := range nodes {
		now := w.Nodes[n.Name]
		installsNothing := n.Work.Packages == 0
		if now == nil || installsNothing {
			continue
		}
		if current.Behind(now.Versions()) { // the assumption would downgrade this node
			continue
		}
		nodes[i].Work.QEMU = cmp.Or(n.Work.QEMU, current.QEMU)
		nodes[i].Work.Manager = cmp.Or(n.Work.Manager, current.Manager)
	}
}

// readMachines reads the machine types on the nodes that are to be drained, if their VMs may meet older versions.
func (w *world) readMachines(ctx context.Context, t module.Target, nodes []rolling.Node) {
	var names []string
	var coming []guest.Versions
	for _, n := range nodes {
		if hasWork := n.Idle == ""; hasWork {
			names, coming = append(names, n.Name), append(coming, n.Work.Versions())
		}
	}
	for node, err := range w.ReadMachines(ctx, t.Conn, names, coming...) {
		w.unreadQueries.add(node, forms.AcceptableUnreadIn(err)) // output that was not understood is refused later
	}
}

// remoteNodeFuncs defines two shell functions for undos. "older" prints the software in which a node ($1) is older than
// another ($2), or nothing. An undo never migrates a VM to an older node, because nothing depends on that migration.
// "on" runs a command on another node, and connects as a migration does (pve-cluster 9, SSHInfo.pm,
// ssh_info_to_ssh_opts).
//
//go:embed drain_older.sh
var remoteNodeFuncs string

// strandedGuests returns the guests that could not return to the node when an earlier drain of this run was reverted.
// They are added to the new drain record, so that bring_home applies to them once the node is upgraded.
func (e emptying) strandedGuests(run string) []ledgerGuest {
	stranded := []ledgerGuest{}
	if e.closed == nil || e.closed.Run != run { // e.closed is the record of the node's previous drain
		return stranded
	}
	for _, g := range e.w.Guests {
		entry, _ := e.closed.Find(g.SID())
		runs, known := e.w.Runs(g)
		stillOnTarget := entry.MovesWithoutHA() && entry.To == g.Node
		if stillOnTarget && known && runs {
			stranded = append(stranded, entry)
		}
	}
	return stranded
}
