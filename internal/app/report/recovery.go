package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/salvage"
)

var guestRoles = map[salvage.State]role{
	salvage.Running: good, salvage.Stopped: caution, salvage.Unknown: bad, salvage.Missing: bad,
}

// recovery is the table with which a recovery ends. Commands stand below their rows, so that none is wrapped.
func (t transcript) recovery(r *salvage.Report) (lines []string) {
	if r == nil {
		return nil
	}
	if r.Unread != "" {
		lines = append(lines, t.hang("", "The guests cannot be read: "+Clean(r.Unread))...)
	}
	if len(r.Guests) > 0 {
		lines = append(lines, "", t.label("Guests")+strings.Join(r.Counts(), ", "))
	}
	names, nodes := 0, 1
	for _, g := range r.Guests {
		names, nodes = max(names, textWidth(Clean(g.Name))), max(nodes, textWidth(g.Node))
	}
	for _, g := range r.Guests {
		row := "  " + t.paint(guestRoles[g.State], string(g.State)) + "  " + pad(Clean(g.Name), names) + "  "
		if g.Why == "" {
			lines = append(lines, row+g.Node)
		} else {
			lines = append(lines, t.beside(row+pad(cmp.Or(g.Node, "-"), nodes)+"  ", plain, g.Why)...)
		}
		if t.start.Command != rehearsal {
			lines = append(lines, t.ways("      ", g.Next...)...)
		}
	}
	if len(r.LeftOut) > 0 {
		lines = append(lines, "", t.paint(strong, "Skipped:"))
		for _, p := range r.LeftOut {
			lines = append(lines, t.hang("  "+Clean(problemSubject(p)+": "+p.Why))...)
		}
		lines = append(lines, t.ways("      ", r.Again)...)
	}
	byHand := t.ways("  ", r.ByHand...)
	if len(byHand) > 0 {
		lines = append(lines, "", t.paint(strong, "Manual steps:"))
	}
	return append(lines, byHand...)
}

// advises reports whether a table has a command that goes on with the recovery.
func advises(r *salvage.Report) bool {
	retries := func(g salvage.Guest) bool { return len(g.Next) > 0 && g.Next[0].Node == "" }
	return r != nil && (len(r.LeftOut) > 0 || slices.ContainsFunc(r.Guests, retries))
}

func problemSubject(p salvage.Problem) string {
	if len(p.Hosts) == 0 {
		return p.Subject
	}
	return p.Subject + " on " + hostList(p.Hosts, 4)
}

func (t transcript) ways(indent string, all ...salvage.Way) (lines []string) {
	for _, way := range all {
		if t.start.Command == rehearsal { // the command would reach the real cluster
			if way.Command != "" && way.Node == "" {
				continue
			}
			way.Command = ""
		}
		lines = append(lines, t.hang(indent+Clean(way.Lead()))...)
		if way.Command != "" {
			lines = append(lines, indent+"  "+t.paint(accent, Clean(way.Typed(t.Site+t.Flags))))
		}
	}
	return lines
}

func (p *Page) recoverySection() pageSection {
	s := pageSection{ID: "recovery", Title: "Recovery"}
	if p.recovery == nil {
		return s
	}
	line := func(w salvage.Way) string { return strings.TrimSpace(w.Lead() + " " + w.Typed(p.site+p.flags)) }
	guests := pageTable{Columns: pageColumns("guest", "state", "node", "why", "next")}
	for _, g := range p.recovery.Guests {
		if len(g.Next) == 0 {
			guests.add(g.Name, g.State, g.Node, g.Why, "")
		}
		for _, way := range g.Next {
			guests.add(g.Name, pageMarked(string(g.State), "warn"), g.Node, g.Why, line(way))
			g = salvage.Guest{}
		}
	}
	left := pageTable{Title: "Skipped", Columns: pageColumns("item", "reason")}
	for _, problem := range p.recovery.LeftOut {
		left.add(problemSubject(problem), problem.Why)
	}
	s.Tables = []pageTable{guests, left}
	s.Notes = lists.Map(p.recovery.ByHand, line)
	return s
}
