package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/oldcode"
)

// brevity says how much a status omits to fit the terminal. Each level includes the previous ones.
type brevity int

const (
	omitsNothing brevity = iota
	omitsSpacing         // and the details of notes
	omitsTable           // a finding reports each node that has a problem
	omitsDetails
)

// statusScreen is Status on a terminal.
func (l Look) statusScreen(r health.Report) []string {
	const room = 19 // the readiness and the prompt follow
	lines := l.statusLines(r, omitsNothing)
	for level := omitsSpacing; level <= omitsDetails && l.height(lines) > room; level++ {
		lines = withoutEmpty(l.statusLines(r, level))
	}
	return lines
}

// statusLines only counts routine maintenance during an outage or an unfinished upgrade, and beside many problems.
func (l Look) statusLines(r health.Report, level brevity) []string {
	isUrgent := hasOutage(r) || hasUnfinishedWork(r)
	lines := append(l.statusHead(r), l.stoppedWork(r)...)
	lines[0] += l.labRemark()
	table := append([]string{""}, l.nodes(r).lines()...)
	if level >= omitsTable {
		table = []string{"Nodes: see -v"}
	}
	switch {
	case isUrgent:
	case slices.ContainsFunc(r.Findings, isDownOSD):
		table = nil
		r.Findings = downOSDsFirst(r.Findings)
	default:
		lines = append(lines, l.maintenanceHead(r)...)
	}
	stopped := stoppedNodes(r)
	r.States = lists.Filter(r.States, func(n nodestate.Node) bool { return isUnusualState(n) && !hasNode(stopped, n.Name) })
	lines = slices.Concat(lines, table, l.statesOfNodes(r))
	declared := l.declared(r)
	var problems, others, notes []pve.Finding
	for _, f := range shortFindings(r, stopped) {
		if level >= omitsSpacing && f.Severity == pve.Info && !r.OutOfService[f.Node] {
			note := pve.Finding{Severity: pve.Info, Node: f.Node, Saw: f.Saw}
			if isPendingKernel(f) && !slices.ContainsFunc(r.Findings, pve.Finding.Counts) {
				note.Remedy = f.Remedy
			}
			notes = append(notes, note)
		} else if level == omitsDetails && len(problems) > 0 && !r.OutOfService[f.Node] { // such a node's fix may forbid a reboot
			others = append(others, pve.Finding{Severity: f.Severity, Node: f.Node, Saw: f.Saw})
		} else {
			problems = append(problems, f)
		}
	}
	if len(unaccepted(r.Findings)) > 0 {
		lines = slices.Concat(lines, l.findings(append(problems, mergedFindings(others)...)), l.stoppedNodeLines(stopped))
	} else if declared == nil {
		verdict := withoutFindings(r)
		lines = append(lines, "", l.paint(verdict.role, verdict.text))
	}
	if len(others) > 0 {
		lines = append(lines, l.paint(dim, "  -v shows the effects and fixes."))
		isUrgent = true
	}
	lines = slices.Concat(lines, l.dueLines(dueFindings(r.Maintenance), isUrgent), l.findings(mergedFindings(notes))[1:], declared)
	if accepted := acceptedFindings(r); len(accepted) > 0 {
		names := lists.Map(accepted, func(f pve.Finding) string { return f.Name })
		lines = append(lines, l.beside(l.label("Accepted problems"), plain, strings.Join(names, ", "))...)
	}
	return append(lines, l.findingsUnder(staleHeading, staleFindings(r.StaleAcceptances))...)
}

func isPendingKernel(f pve.Finding) bool { return f.Remedy == oldcode.KernelCommand && !isAccepted(f) }

// showsReboot reports whether a finding says that a node needs a reboot.
func showsReboot(r health.Report, node string) bool {
	return slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Node == node && isPendingKernel(f) })
}

func isDownOSD(f pve.Finding) bool { return f.Subject == "OSD_DOWN" && !isAccepted(f) }

// downOSDsFirst also gives these OSDs the strongest mark.
func downOSDsFirst(all []pve.Finding) []pve.Finding {
	var osds, others []pve.Finding
	for _, f := range all {
		if isDownOSD(f) {
			f.Severity = pve.Critical
			osds = append(osds, f)
		} else {
			others = append(others, f)
		}
	}
	return append(osds, others...)
}

func isOutage(f pve.Finding) bool { return checks.CheckOf(f.Name) == "offline" && !isAccepted(f) }

func hasOutage(r health.Report) bool { return slices.ContainsFunc(r.Findings, isOutage) }

// isUnusualState reports whether a node's state adds anything to the table of nodes.
func isUnusualState(n nodestate.Node) bool {
	return n.OutOfService || (n.State != nodestate.InService && n.State != nodestate.Unknown)
}

// shortOutage names the guests of a node that is down. Most other effects repeat the lines on votes, HA and Ceph.
func shortOutage(r health.Report, f pve.Finding) pve.Finding {
	if hasOutage(r) {
		f.Look = ""
	}
	if !isOutage(f) {
		return f
	}
	var guests, effects []string
	for _, g := range r.GuestList {
		if g.Node == f.Node && g.Status != "template" {
			guests = append(guests, strings.TrimSuffix(fmt.Sprintf("%v (%s)", g.ID, g.Name), " ()"))
		}
	}
	if len(guests) > 0 {
		effects = append(effects, "guests on "+f.Node+", probably down: "+hostList(guests, shortStops))
	}
	if more := len(f.Consequences) - 1; more > 1 {
		f.Consequences = []string{fmt.Sprintf("%s (-v shows %d more)", f.Consequences[0], more)}
	}
	f.Consequences = append(effects, f.Consequences...)
	return f
}

// dueLines list the maintenance that is due. Only a single finding has room for its fix, but the end of support always names its runbook.
func (l Look) dueLines(due []pve.Finding, onlyCount bool) []string {
	if onlyCount && len(due) > 0 {
		return []string{l.label("Maintenance") + Count(len(due), "item") + " due (see -v)"}
	}
	hidesFixes := false
	for i := range due {
		due[i].Name = ""
		due[i].Look = ""
		if len(due) > 1 && due[i].Check != "support" {
			due[i].Remedy = ""
			hidesFixes = true
		}
	}
	lines := l.findings(due)[1:]
	if hidesFixes {
		lines = append(lines, l.paint(dim, "  -v shows the fixes."))
	}
	return lines
}

// readinessScreen is Readiness on a terminal. It never explains how to upgrade during an outage.
func (l Look) readinessScreen(r health.Report) (lines []string) {
	if hasUnfinishedWork(r) { // the findings have said what comes first
		return nil
	}
	label := l.label("Readiness")
	outage := hasOutage(r)
	if !outage {
		lines = append(l.failureSummary(r), l.fatalLocations(r.Failures)...)
	}
	for _, a := range r.Readiness {
		text := a.Summary()
		switch {
		case a.State == readiness.Blocked && outage:
			lines = lists.AppendNew(lines, l.beside(label, caution, "upgrades are blocked during this outage (see -v)")...)
			continue
		case a.State == readiness.Blocked:
			text += " " + unbroken("(-v shows the fixes)")
		}
		lines = append(lines, l.beside(label, readinessRoles[a.State], text)...)
		for _, w := range a.Warnings {
			lines = append(lines, l.warningLines(w.Saw)...)
		}
	}
	return lines
}

// fatalLocations say why the cluster does not survive the loss of a location.
func (l Look) fatalLocations(rows []failure.Row) (lines []string) {
	for _, row := range rows {
		if row.Kind == failure.Location && !row.Survived && len(row.Reasons) > 0 {
			text := "Without " + strings.Join(row.Parts, " or ") + ": " + strings.Join(row.Reasons, "; ")
			lines = append(lines, l.warningLines(text)...)
		}
	}
	return lines
}
