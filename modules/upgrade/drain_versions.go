package upgrade

import _ "embed"

// olderScript defines older, the gate guest.OlderTarget for an undo, which may run long after its plan. It prints in what a node ($1) is
// older than another ($2), or nothing. It also defines on, which reaches other nodes as a migration does
// (pve-cluster 9, SSHInfo.pm, ssh_info_to_ssh_opts).
//
//go:embed drain_older.sh
var olderScript string

// stranded are the guests that this run moved off the node in a drain that was reverted, and that could not return then. They
// enter the new ledger, so that bring_home applies to them once the node is upgraded.
func (e emptying) stranded(run string) []ledgerGuest {
	out := []ledgerGuest{}
	if e.closed == nil || e.closed.Run != run {
		return out
	}
	for _, g := range e.w.Guests {
		d, _ := e.closed.find(g.SID())
		if runs, known := e.w.Runs(g); d.Fate == fateMoved && d.To == g.Node && known && runs {
			out = append(out, d)
		}
	}
	return out
}
