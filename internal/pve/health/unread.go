package health

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
)

// journalRead shows before an upgrade whether the journal, in which the upgrade looks for incidents, is understood.
// It selects journald's own start message, because any other entry may contain a secret.
var journalRead = read("h_journal", "journalctl -q --no-pager -b -n 1 -o json --output-fields=MESSAGE MESSAGE_ID=f77379a8490b408bbe5f6940505a777b")

// withoutGuesses removes the findings that only follow from unread output.
func (s Snapshot) withoutGuesses(found []pve.Finding) []pve.Finding {
	return slices.DeleteFunc(found, func(f pve.Finding) bool {
		return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.NotUnderstood.Explains(n.Host, f.Problem()) })
	})
}
