package upgrade

import (
	"cmp"
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// A running VM can migrate to a node with newer versions of QEMU and Proxmox VE, but not always to one with older
// versions. For example, a VM that was started on the upgraded node pve1 may be unable to move to pve2 until pve2 is
// upgraded too. The simulation of the drains (package rolling) must therefore know each node's future versions.
//
// This file completes that input. w.Nodes has the present versions, and the Work of a rolling.Node has the future ones,
// which are empty if they are unknown. QEMU, Server and Manager stand for pve-qemu-kvm, qemu-server and pve-manager.

// addDowngrades sets the future versions of the nodes that are going to be rolled back.
func (w *world) addDowngrades(t module.Target, nodes []rolling.Node) {
	blockPlan := t.Upgrade().LastRoll()
	for i, n := range nodes {
		hostPlan, _ := blockPlan.Find(n.Name)
		future := w.versionsAfterBlock(n.Name, hostPlan)
		if present := w.Nodes[n.Name]; present != nil && future.Behind(present.Versions()) {
			work := &nodes[i].Work
			work.QEMU, work.Server, work.Manager = future.QEMU, future.Server, future.Manager
		}
	}
}

// versionsAfterBlock combines the versions that a rolling block installs on a node with those that it leaves unchanged.
func (w *world) versionsAfterBlock(node string, hostPlan module.RollHost) guest.Versions {
	nodes := []rolling.Node{{Name: node, Work: workOf(hostPlan)}}
	w.keepVersions(nodes) // adds the unchanged versions to each element
	return nodes[0].Work.Versions()
}

// expectCurrentVersions estimates the future versions that are unknown because a node's package lists are old. If pve1 is
// up to date with QEMU 9.2, it assumes that the upgrade of pve2 also ends at QEMU 9.2.
func (w *world) expectCurrentVersions(nodes []rolling.Node) {
	estimate := w.versionsOfUpToDateNodes(nodes)
	for i, n := range nodes {
		present := w.Nodes[n.Name]
		installsNothing := n.Work.Packages == 0
		if present == nil || installsNothing {
			continue
		}
		if wouldDowngrade := estimate.Behind(present.Versions()); !wouldDowngrade {
			nodes[i].Work.QEMU = cmp.Or(n.Work.QEMU, estimate.QEMU)
			nodes[i].Work.Manager = cmp.Or(n.Work.Manager, estimate.Manager)
		}
	}
}

// assumeCaughtUp gives each node the newest versions that its major release has in the cluster. The readiness check
// assumes only a new kernel, but the real upgrade would bring these too.
func (w *world) assumeCaughtUp(nodes []rolling.Node) {
	for i, n := range nodes {
		own, work := w.Nodes[n.Name], &nodes[i].Work
		if own == nil || work.Packages == 0 {
			continue
		}
		for _, other := range w.Nodes {
			if other != nil && pve.Major(other.Manager) == pve.Major(own.Manager) {
				work.QEMU, work.Server, work.Manager = newest(work.QEMU, other.QEMU), newest(work.Server, other.Server), newest(work.Manager, other.Manager)
			}
		}
	}
}

// versionsOfUpToDateNodes returns the newest versions among the nodes that are known to have nothing to install.
func (w *world) versionsOfUpToDateNodes(nodes []rolling.Node) (versions guest.Versions) {
	for _, n := range nodes {
		upToDate := n.Work.Packages == 0 && !n.Work.Unsure
		if present := w.Nodes[n.Name]; present != nil && upToDate {
			versions.QEMU = newest(versions.QEMU, present.QEMU)
			versions.Manager = newest(versions.Manager, present.Manager)
		}
	}
	return versions
}

// readMachines reads the machine types of the VMs on the nodes that are to be drained. A machine type, such as
// pc-q35-9.2, shows whether an older QEMU can run the VM. With the future versions, ReadMachines can skip the nodes whose
// VMs never have an older target.
func (w *world) readMachines(ctx context.Context, t module.Target, nodes []rolling.Node) {
	var names []string
	var futureVersions []guest.Versions
	for _, n := range nodes {
		if hasWork := n.Idle == ""; hasWork {
			names = append(names, n.Name)
			futureVersions = append(futureVersions, n.Work.Versions())
		}
	}
	parseErrors := w.ReadMachines(ctx, t.Conn, names, futureVersions...)
	for node, err := range parseErrors {
		w.unreadQueries.add(node, forms.AcceptableUnreadIn(err)) // refused later, in drain_unread.go
	}
}
