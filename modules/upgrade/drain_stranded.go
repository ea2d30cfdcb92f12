package upgrade

import (
	_ "embed"

	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
)

// Suppose that a drain moves a VM from pve2 to the upgraded node pve1, and then fails. The undo of the migration leaves
// the VM on pve1, because a migration to the older pve2 is not safe. The VM is "stranded". When the same run drains pve2
// again, the new drain record must list that VM, so that it migrates back once pve2 is upgraded.

// strandedGuests returns the entries of the node's previous drain record whose guests still run on their target nodes.
// It ignores the record of another run.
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

// remoteNodeFuncs defines these shell functions for undos:
//
//   - "older A B" prints the software in which node A is older than node B, or nothing. With it, an undo decides whether
//     a VM may migrate back.
//   - "older_major A B DEFAULT" succeeds if node A has an older major version of Proxmox VE than node B. DEFAULT applies
//     if a version cannot be read.
//   - "on NODE COMMAND" runs a command on a node. It connects as a migration does (pve-cluster 9, SSHInfo.pm,
//     ssh_info_to_ssh_opts).
//
//go:embed drain_older.sh
var remoteNodeFuncs string

// keepMaintenanceScript fails if the end of the maintenance of $node would migrate running HA guests to an older major version.
// The HA manager ignores versions. The script passes if one of those guests has failed, because that guest needs its node.
var keepMaintenanceScript = "\n" + shellfile.Fill(keepMaintenanceFile, "message", keptInMaintenance) + "\n"

//go:embed drain_keep_maintenance.sh
var keepMaintenanceFile string

const keptInMaintenance = "$node stays in maintenance mode, because its HA guests would migrate from $other to an older major version, " +
	"which can stop them. Finish the upgrade with pxrun resume, or shut those guests down before you disable maintenance mode"

// wasOlder tells keepMaintenanceScript what to assume if it cannot read a version.
func (e emptying) wasOlder() string {
	for other := range e.w.Nodes {
		if e.w.hasOlderMajor(e.node, other) {
			return "was_older=true\n"
		}
	}
	return ""
}

func (w *world) hasOlderMajor(node, other string) bool {
	a, b := w.Nodes[node], w.Nodes[other]
	return a != nil && b != nil && a.Manager != "" && pve.Major(a.Manager) < pve.Major(b.Manager)
}
