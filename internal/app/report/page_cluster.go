package report

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// ClusterPage is what Status shows, laid out for PageTemplates.
type ClusterPage struct {
	// State and Maintenance are pairs of a name and a text.
	State, Maintenance [][2]string
	Problems, Due      []pve.Finding
	// Accepted are the accepted problems of both, and Stale the acceptances to review.
	Accepted, Stale []pve.Finding
	// Verdict stands in place of Problems if there are none.
	Verdict pageField
	// Serious are the critical ones of both, and then the warnings.
	Serious []pve.Finding
	// Nodes is a table whose rows begin with a node's name.
	Nodes     pageTable
	Sections  []pageSection
	Readiness []ReadinessPage
	Failures  []failureRow
}

// mostGuestsInFailures is the size of a cluster up to which the page names every affected guest.
const mostGuestsInFailures = 200

// NewClusterPage lays out the status of a cluster.
func NewClusterPage(r health.Report) ClusterPage {
	l := Look{Unicode: true}
	r.Cluster = "" // the page has it in its title
	p := ClusterPage{State: pagePairs(l.statusHead(r)), Maintenance: pagePairs(Look{Whole: true}.maintenanceHead(r)), Problems: worstFirst(unaccepted(r.Findings))}
	verdict := withoutFindings(r)
	p.Verdict = pageMarked(verdict.text, verdict.role.class())
	p.Due = dueFindings(r.Maintenance)
	p.Accepted = acceptedFindings(r)
	p.Readiness = lists.Map(readinessBelowFindings(r), NewReadinessPage)
	p.Failures = Look{Whole: r.Guests.Total <= mostGuestsInFailures}.failureRows(r.Failures)
	p.Stale = staleFindings(r.StaleAcceptances)
	p.Serious = lists.Filter(worstFirst(slices.Concat(p.Problems, p.Stale, p.Due)), pve.Finding.Counts)
	p.Nodes = l.nodes(r).section("", "").Tables[0].trimmed()
	if len(r.Quorum.Rows) > 1 { // the state has the first
		p.Sections = pageFilled(l.quorumGrid(r.Quorum).section("quorum", "Quorum"))
	}
	return p
}

func worstFirst(findings []pve.Finding) []pve.Finding {
	order := []pve.Severity{pve.Critical, pve.Warning, pve.Info}
	return slices.SortedStableFunc(slices.Values(findings), func(a, b pve.Finding) int {
		return slices.Index(order, a.Severity) - slices.Index(order, b.Severity)
	})
}

func pagePairs(lines []string) (pairs [][2]string) {
	for _, line := range lines {
		name, text, _ := strings.Cut(line, ": ")
		pairs = append(pairs, [2]string{strings.TrimSpace(name), text})
	}
	return pairs
}

func (g *grid) section(id, title string) pageSection {
	t := pageTable{Columns: pageColumns(g.titles...)}
	for _, row := range g.rows {
		fields := lists.Map(row, func(c cell) pageField { return pageMarked(c.text, c.role.class()) })
		t.Rows = append(t.Rows, fields)
	}
	return pageSection{ID: id, Title: title, Tables: []pageTable{t}}
}

// class is the class of PageCSS that has the role's colour.
func (r role) class() string {
	return map[role]string{good: "ok", caution: "warn", bad: "bad", dim: "dim"}[r]
}
