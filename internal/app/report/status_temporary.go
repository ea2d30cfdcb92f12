package report

import (
	"fmt"
	"io"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
)

// TemporaryChanges follows Status. It lists the changes that runs have not reverted yet. A terminal gets one entry for
// each node that is out of service, because the findings have already named the run and its commands.
func TemporaryChanges(w io.Writer, nodes nodestate.Nodes, left []event.Pending, l Look) error {
	ofDrains := event.Summary{Nodes: nodes}
	var lines, others []string
	for _, p := range left {
		if n := nodes.Of(p.Subject()); l.isScreen() && n.OutOfService && n.Run == p.Run {
			p.Undo.About = n.Name // another node may run the undo
			ofDrains.Left = append(ofDrains.Left, p.Undo)
		} else {
			others = append(others, l.Hang(fmt.Sprintf("  %s  %s (run %s)", p.Subject(), Clean(p.Undo.Describe()), p.Run)))
		}
	}
	for _, leftover := range summary.Leftovers(ofDrains, false) {
		lines = append(lines, l.beside(l.paint(strong, "Left on "+Clean(leftover.Host)+":")+" ", plain, leftover.Text)...)
	}
	if len(others) > 0 {
		heading := "Temporary changes:"
		if nodes.Releasable("") {
			heading = l.Advice("Temporary changes (if their run has ended, revert them with pxrun release):")
		}
		lines = slices.Concat(lines, []string{"", heading}, others)
	}
	return writeLines(w, lines)
}
