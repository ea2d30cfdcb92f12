package report

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// Status shows how a cluster is: one line that says it all, a table of the nodes, and what should be done.
func Status(w io.Writer, r health.Report, l Look) error {
	if l.isScreen() {
		return writeLines(w, l.statusScreen(r))
	}
	lines := slices.Concat(l.statusHead(r), l.stoppedWork(r), l.maintenanceHead(r))
	lines[0] += l.labRemark()
	lines = slices.Concat(lines, []string{""}, l.nodes(r).lines(), l.statesOfNodes(r), l.quorum(r.Quorum))
	declared := l.declared(r)
	if open := unaccepted(r.Findings); len(open) > 0 {
		lines = append(lines, l.findings(open)...)
	} else if declared == nil {
		verdict := withoutFindings(r)
		lines = append(lines, "", l.paint(verdict.role, verdict.text))
	}
	lines = slices.Concat(lines,
		declared,
		l.findingsUnder("Accepted problems:", acceptedFindings(r)),
		l.findingsUnder(staleHeading, staleFindings(r.StaleAcceptances)),
		l.findingsUnder("Maintenance that is due:", dueFindings(r.Maintenance)),
	)
	return writeLines(w, lines)
}

func (l Look) statusHead(r health.Report) []string {
	name := l.paint(strong, "Cluster "+r.Cluster)
	if r.Unknown() {
		return []string{name + ": " + l.paint(bad, "state unknown, no member is reachable")}
	}
	if r.Standalone {
		return append([]string{l.paint(strong, "Site "+r.Cluster) + ": a single node, not in a cluster"}, l.subsystems(r)...)
	}
	if !r.Formed {
		return []string{name + ": " + l.paint(caution, "does not exist yet")}
	}
	state := l.paint(good, "quorate")
	if !r.Quorate {
		state = l.paint(bad, "NOT quorate")
	}
	head := fmt.Sprintf("%s: %s, %d of %s online, config version %d", name, state, online(r), Count(len(r.Nodes), "node"), r.Version)
	votes := fmt.Sprintf("Votes: %d of %d, %d needed", r.Votes.Total, r.Votes.Expected, r.Votes.Quorum)
	switch {
	case r.Votes.Bearable > 0:
		votes += "; " + Count(r.Votes.Bearable, "more node") + " may fail without loss of quorum"
	case r.Votes.Bearable == 0 && r.Votes.Expected > 1:
		votes += "; " + l.paint(caution, "no node may fail without loss of quorum")
	}
	lines := []string{head, votes}
	if r.Votes.Device != "" {
		casting := l.paint(good, "casts its vote")
		if !r.Votes.DeviceOnline {
			casting = l.paint(caution, "casts no vote")
		}
		lines = append(lines, fmt.Sprintf("QDevice: %s, %s", r.Votes.Device, casting))
	}
	return append(lines, l.subsystems(r)...)
}

func online(r health.Report) int {
	return len(lists.Filter(r.Nodes, func(n pve.NodeReport) bool { return n.Online }))
}

// subsystems has a line for each of HA, Ceph and the guests, if there is any.
func (l Look) subsystems(r health.Report) []string {
	var lines []string
	if h := r.HA; h != nil && h.Resources > 0 {
		line := fmt.Sprintf("HA: %s, master %s%s", Count(h.Resources, "guest"), h.Master, states(h))
		if r.Stale != "" {
			line = fmt.Sprintf("HA: %s, as last seen by %s", l.paint(caution, "not known"), r.Stale)
			if h.Age > 0 {
				line += fmt.Sprintf(" %s ago", humanize.Span(h.Age.Round(time.Second)))
			}
			line += fmt.Sprintf(": %s, master %s%s", Count(h.Resources, "guest"), h.Master, states(h))
		}
		lines = append(lines, line)
	}
	if c := r.Ceph; c != nil {
		role, known := map[string]role{"HEALTH_OK": good, "HEALTH_WARN": caution}[c.Health]
		if !known {
			role = bad
		}
		line := "Ceph: " + l.paint(role, c.Health)
		if c.Mons > 0 {
			line += fmt.Sprintf(", %d of %s in quorum, %d of %s up", c.InQuorum, Count(c.Mons, "monitor"), c.Up, Count(c.OSDs, "OSD"))
		}
		if c.Bytes > 0 {
			line += fmt.Sprintf(", %d %% used", 100*c.Used/c.Bytes)
		}
		lines = append(lines, line)
	}
	if g := r.Guests; g.Total > 0 && r.Stale != "" {
		lines = append(lines, fmt.Sprintf("Guests: %d, state %s", g.Total, l.paint(caution, "unknown")))
	} else if g.Total > 0 {
		lines = append(lines, "Guests: "+runningGuests(r))
	}
	return lines
}

func templatesOf(r health.Report) (n int) {
	for _, g := range r.GuestList {
		if g.Status == "template" {
			n++
		}
	}
	return n
}

// runningGuests counts templates apart, since they cannot run.
func runningGuests(r health.Report) string {
	templates := templatesOf(r)
	text := fmt.Sprintf("%d of %d running", r.Guests.Running, r.Guests.Total-templates)
	if templates > 0 {
		text += ", and " + Count(templates, "template")
	}
	return text
}

// withoutFindings is the verdict on a healthy cluster. It must not deny what the lines on maintenance say.
func withoutFindings(r health.Report) cell {
	const healthy = "Healthy now, but "
	switch u := r.Maintenance; {
	case r.Unfinished != "":
		return cell{"The nodes are healthy, but a run is unfinished.", caution}
	case slices.ContainsFunc(r.Findings, isAccepted):
		return cell{"All problems that were found are accepted.", good}
	case u == nil:
	case len(u.Recovery.Unrecoverable) > 0:
		return cell{healthy + Count(len(u.Recovery.Unrecoverable), "guest") + " cannot be restored from a backup.", caution}
	case slices.ContainsFunc(u.Findings, func(f pve.Finding) bool { return f.Check == health.CheckFailover }):
		return cell{healthy + "HA may not work when a node fails.", caution}
	case slices.ContainsFunc(u.Findings, pve.Finding.Counts):
		return cell{healthy + "maintenance is due.", caution}
	}
	return cell{"No problems found.", good}
}

// states counts the services of the HA manager by their state.
func states(h *health.HA) string {
	text := ""
	for _, state := range slices.Sorted(maps.Keys(h.States)) {
		text += fmt.Sprintf(", %d %s", h.States[state], state)
	}
	return text
}

// quorum is the table of the votes. It is worth a look only where it says more than the head.
func (l Look) quorum(t health.QuorumTable) []string {
	if len(t.Rows) < 2 {
		return nil
	}
	return append([]string{""}, l.quorumGrid(t).lines()...)
}

func (l Look) quorumGrid(t health.QuorumTable) *grid {
	table := grid{Look: l}
	table.head("quorum", "votes", "needed", "nodes that may fail")
	for _, row := range t.Rows {
		may := cell{fmt.Sprint(row.Bearable), good}
		switch {
		case row.Bearable < 0:
			may = cell{"no quorum", bad}
		case row.Bearable == 0:
			may = cell{"none", caution}
		}
		what := strings.Replace(row.What, "with all online", "all nodes online", 1) // the JSON value must not change
		table.row(cell{what, plain}, cell{fmt.Sprintf("%d of %d", row.Total, row.Expected), plain}, number(row.Needed), may)
	}
	return &table
}

// nodes is the table of the nodes. Columns that would be empty for all are left out.
func (l Look) nodes(r health.Report) *grid {
	loads := map[string]health.Load{}
	for _, load := range r.Loads {
		loads[load.Node] = load
	}
	// What is left out where there is little room is told by a finding when it matters.
	table := grid{Look: l, spare: []string{"config", "id", "votes", "PVE", "memory", "load"}}
	table.head("node", "id", "votes", "state", "PVE", "config", "links", "services", "load", "memory", "guests", "updates")
	for _, n := range r.Nodes {
		load := loads[n.Name]
		table.row(
			cell{n.Name, strong}, number(n.ID), number(n.Votes), l.phase(n), cell{n.PVE, plain}, number(n.Version),
			l.nodeLinks(n), services(n), cpuLoad(load), memory(load), number(n.Guests), nodeUpdates(r.Maintenance, n.Name),
		)
	}
	return &table
}

// statesOfNodes has one line for each state.
func (l Look) statesOfNodes(r health.Report) []string {
	known := slices.ContainsFunc(r.States, func(n nodestate.Node) bool { return n.State != nodestate.Unknown })
	if !known || (!r.Formed && !r.Standalone && !r.Unknown()) {
		return nil
	}
	lines := []string{""}
	for _, line := range r.States.Lines() {
		lines = append(lines, l.beside("  ", plain, line)...)
	}
	return lines
}

func cpuLoad(n health.Load) cell {
	if n.CPUs == 0 {
		return cell{}
	}
	text := fmt.Sprintf("%.1f/%d", n.Load, n.CPUs)
	if n.Load > float64(n.CPUs) {
		return cell{text, caution}
	}
	return cell{text, plain}
}

func memory(n health.Load) cell {
	if n.MemoryTotal == 0 {
		return cell{}
	}
	const full = 95
	percent := 100 * (n.MemoryTotal - n.MemoryFree) / n.MemoryTotal
	if percent >= full {
		return cell{fmt.Sprintf("%d %%", percent), caution}
	}
	return cell{fmt.Sprintf("%d %%", percent), plain}
}

func number(n int) cell {
	if n == 0 {
		return cell{}
	}
	return cell{fmt.Sprint(n), plain}
}

func (l Look) phase(n pve.NodeReport) cell {
	switch {
	case n.Error != "":
		return cell{"unreachable", bad}
	case n.Phase == pve.PhaseMember && n.Quorate:
		return cell{"member", good}
	case n.Phase == pve.PhaseMember:
		return cell{"member, not quorate", bad}
	case n.Phase == pve.PhaseFresh && n.Online:
		return cell{"standalone", good}
	case n.Phase == pve.PhaseFresh:
		return cell{"fresh", caution}
	default:
		return cell{string(n.Phase), bad}
	}
}

// nodeLinks sums the links of a node up: how many are up, and the slowest round trip.
func (l Look) nodeLinks(n pve.NodeReport) cell {
	up, slowest := 0, time.Duration(0)
	for _, link := range n.Links {
		if link.Connected {
			up++
		}
		slowest = max(slowest, link.RTT)
	}
	if len(n.Links) == 0 {
		return cell{}
	}
	text := linkCounts(n.Links)
	if slowest > 0 {
		text += fmt.Sprintf(" %.1f ms", float64(slowest.Microseconds())/1000)
	}
	switch {
	case up < len(n.Links) || slowest >= pve.FailRTT:
		return cell{text, bad}
	case slowest >= pve.WarnRTT:
		return cell{text, caution}
	default:
		return cell{text, good}
	}
}

// linkCounts counts corosync's links. One is up if it reaches a peer; peers are counted if such a link misses some.
func linkCounts(all []pve.PeerLink) string {
	links, up := map[int]bool{}, map[int]bool{}
	for _, l := range all {
		links[l.Link] = true
		if l.Connected {
			up[l.Link] = true
		}
	}
	peers, missed := map[int]bool{}, map[int]bool{}
	for _, l := range all {
		peers[l.NodeID] = true
		if up[l.Link] && !l.Connected {
			missed[l.NodeID] = true
		}
	}
	text := fmt.Sprintf("%d/%d up", len(up), len(links))
	if len(missed) > 0 {
		text += fmt.Sprintf(" to %d/%d peers", len(peers)-len(missed), len(peers))
	}
	return text
}

func services(n pve.NodeReport) cell {
	running := 0
	for _, up := range n.Services {
		if up {
			running++
		}
	}
	text := fmt.Sprintf("%d/%d up", running, len(n.Services))
	switch {
	case len(n.Services) == 0:
		return cell{}
	case running == len(n.Services):
		return cell{text, good}
	case n.Phase == pve.PhaseFresh:
		return cell{text, plain} // corosync cannot run before there is a cluster
	default:
		return cell{text, bad}
	}
}

func (l Look) findings(findings []pve.Finding) []string {
	marks := map[pve.Severity]string{
		pve.Critical: l.statusSymbol(event.Failed), pve.Warning: l.paint(caution, "!"), pve.Info: l.noteMark(),
	}
	lines := []string{""}
	for _, f := range findings {
		if isAccepted(f) {
			f.Severity = pve.Info
		}
		lines = append(lines, l.beside(marks[f.Severity]+" ", plain, withNode(f.Node, f.Saw))...)
		for i, text := range f.Consequences {
			label := "effect:  "
			if i > 0 {
				label = "         "
			}
			for j, line := range wrap(Clean(text), l.Width-15) {
				if j > 0 {
					label, line = "         ", "  "+line
				}
				lines = append(lines, "    "+l.paint(dim, label)+line)
			}
		}
		if f.Look != "" {
			lines = append(lines, "    "+l.paint(dim, "check:")+"   "+l.Advice(Clean(f.Look)))
		}
		if f.Remedy != "" {
			lines = append(lines, l.beside("    "+l.paint(dim, "fix:")+"     ", plain, l.Advice(f.Remedy))...)
		}
		if f.Name != "" {
			lines = append(lines, l.beside("    "+l.paint(dim, "problem:")+" ", plain, f.Name)...)
		}
		if isAccepted(f) {
			lines = append(lines, l.beside("    ", plain, f.Accepted)...)
		}
	}
	return lines
}
