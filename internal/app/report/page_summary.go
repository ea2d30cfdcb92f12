package report

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// outageText precedes the verdict; "" if no guest is down, or if a later run has taken over the work.
func (p *Page) outageText() string {
	down := p.overall.Down
	if p.Running { // a planned shutdown is no cause for alarm
		down = down.Unplanned()
	}
	if len(down) == 0 || p.superseded || p.Rollbacks.ByOthers(p.Run) {
		return ""
	}
	return pageClean(down.Text() + ", as of " + p.clock(p.Ended) + ".")
}

// summaryLines follow the verdict, and omit what the verdict or the server's own list of nodes says.
func (p *Page) summaryLines() (lines []string) {
	if p.Running {
		return nil
	}
	for _, cause := range p.overall.Causes[:min(len(p.overall.Causes), 1)] {
		if !p.HasIncident() && !strings.Contains(p.Verdict, cause.Text) {
			lines = append(lines, "Cause: "+cause.String())
		}
	}
	listed := p.isBadNight() || (p.showsRemedy && len(p.Nodes) > 0)
	outdated := len(p.inPlace()) < len(p.Left)
	if text := p.overall.HostsText(); text != "" && p.overall.Began && !listed && !outdated {
		lines = append(lines, text)
	}
	return lists.Map(slices.Concat(lines, p.overall.Installed.Lines(), p.overall.GuestLines()), pageClean)
}

// downSection has the cause and the remedy of each difference that a verdict has found.
func (p *Page) downSection() pageSection {
	s := pageSection{ID: "guests-down", Title: "Guests that are down"}
	if p.Running || p.outageText() == "" {
		return s
	}
	t := pageTable{Columns: pageColumns("guest", "node", "why", "remedy")}
	for _, o := range p.overall.Down {
		if p.Command == rehearsal {
			o.Remedy = summary.Remedy{}
		}
		if o.Why != "" {
			t.add(o.Guest, o.Node, pageMarked(o.Why, "bad"), o.Remedy)
		}
	}
	s.Tables = []pageTable{t}
	return s
}
