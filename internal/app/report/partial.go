package report

import (
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/offline"
)

// partial says what --only has made of a runbook; nothing for nil.
func (l Look) partial(p *event.Partial) (lines []string) {
	if p == nil {
		return nil
	}
	say := func(r role, text string) { lines = append(lines, l.beside("", r, text)...) }
	say(caution, "Partial: only "+strings.Join(p.Only, ", ")+"; "+Count(p.LeftOut, "other task")+" skipped.")
	if len(p.Added) > 0 {
		say(plain, "Also included, as dependencies or safety checks: "+strings.Join(p.Added, ", ")+".")
	}
	if len(p.Owed) > 0 {
		say(caution, "Skipped follow-up tasks remain pending. They run with the next full apply, or with:")
		flags := lists.Map(p.Owed, func(name string) string { return "--only " + shellescape.Quote(Clean(name)) })
		lines = append(lines, "  "+strings.Join(flags, " "))
	}
	return lines
}

// offline names the nodes that a run skips because they are off.
func (l Look) offline(nodes []offline.Skipped) (lines []string) {
	for _, n := range nodes {
		text := n.Node + " is offline and skipped (" + n.Problem + ", " + n.Override + "). Repeat this command when the node is online."
		lines = append(lines, l.beside("", caution, text)...)
	}
	return lines
}
