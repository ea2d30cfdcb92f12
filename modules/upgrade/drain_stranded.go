package upgrade

import _ "embed"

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

// remoteNodeFuncs defines two shell functions for undos:
//
//   - "older A B" prints the software in which node A is older than node B, or nothing. With it, an undo decides whether
//     a VM may migrate back.
//   - "on NODE COMMAND" runs a command on a node. It connects as a migration does (pve-cluster 9, SSHInfo.pm,
//     ssh_info_to_ssh_opts).
//
//go:embed drain_older.sh
var remoteNodeFuncs string
