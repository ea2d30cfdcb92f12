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
// same rule keeps from returning to their node. The versions QEMU, Server and Manager are those of the packages
// pve-qemu-kvm, qemu-server and pve-manager.

// addDowngrades sets the older versions that the nodes will have after a rollback.
func (w *world) addDowngrades(t module.Target, nodes []rolling.Node) {
	roll := blockwatch.RollOf(t) // the planned changes of the rolling block, by host
	for i, n := range nodes {
		h, _ := roll.Find(n.Name)
		later := w.versionsAfterBlock(n.Name, h)
		if now := w.Nodes[n.Name]; now != nil && later.Behind(now.Versions()) {
			work := &nodes[i].Work
			work.QEMU, work.Server, work.Manager = later.QEMU, later.Server, later.Manager
		}
	}
}

// versionsAfterBlock returns a node's versions after its planned changes h.
func (w *world) versionsAfterBlock(node string, h module.RollHost) guest.Versions {
	nodes := []rolling.Node{{Name: node, Work: workOf(h)}}
	w.keepVersions(nodes) // fills in the versions that do not change
	return nodes[0].Work.Versions()
}

// expectCurrentVersions fills in the versions that old package lists have left empty for some nodes. It assumes that they will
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

// readMachines reads the machine types of the VMs on the nodes that are to be drained. Site.ReadMachines skips the
// nodes whose VMs cannot meet an older version.
func (w *world) readMachines(ctx context.Context, t module.Target, nodes []rolling.Node) {
	var names []string
	var futureVersions []guest.Versions
	for _, n := range nodes {
		if hasWork := n.Idle == ""; hasWork {
			names, futureVersions = append(names, n.Name), append(futureVersions, n.Work.Versions())
		}
	}
	for node, err := range w.ReadMachines(ctx, t.Conn, names, futureVersions...) {
		w.unreadQueries.add(node, forms.AcceptableUnreadIn(err)) // output that was not understood is refused later
	}
}

// remoteNodeFuncs defines two shell functions for undos:
//
//   - "older A B" prints the software in which node A is older than node B, or nothing. An undo leaves a VM where it
//     is running rather than risk a migration to an older node.
//   - "on NODE COMMAND" runs a command on a node. It connects as a migration does (pve-cluster 9, SSHInfo.pm,
//     ssh_info_to_ssh_opts).
//
//go:embed drain_older.sh
var remoteNodeFuncs string

// strandedGuests returns the guests that could not return to the node when an earlier drain of this run was reverted.
// They are added to the new drain record, so that they can migrate back once the node is upgraded.
func (e emptying) strandedGuests(run string) []ledgerGuest {
	stranded := []ledgerGuest{}
	previousDrain := e.closed
	if previousDrain == nil || previousDrain.Run != run {
		return stranded
	}
	for _, g := range e.w.Guests {
		entry, _ := previousDrain.Find(g.SID())
		runs, known := e.w.Runs(g)
		stillOnTarget := entry.MovesWithoutHA() && entry.To == g.Node
		if stillOnTarget && known && runs {
			stranded = append(stranded, entry)
		}
	}
	return stranded
}
