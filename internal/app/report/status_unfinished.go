package report

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// An unfinished upgrade causes several findings with the same commands. This file shortens them for a terminal, so
// that each fact and each command appears once.

func isOpenIncident(f pve.Finding) bool { return f.Check == "incidents" }

// isDrained reports whether a finding is about a node that a known run has taken out of service.
func isDrained(f pve.Finding) bool { return f.Problem().Check == "out_of_service" && f.Run != "" }

// isMixedVersions reports whether a finding says that the nodes have different versions, as they have during an upgrade.
func isMixedVersions(f pve.Finding) bool {
	return f.Problem().Check == "release" && f.Node == "" && f.Subject == "" && f.Severity != pve.Critical
}

func hasUnfinishedWork(r health.Report) bool {
	return slices.ContainsFunc(unaccepted(r.Findings), func(f pve.Finding) bool { return isOpenIncident(f) || isDrained(f) })
}

func hasNode(nodes nodestate.Nodes, name string) bool {
	return slices.ContainsFunc(nodes, func(n nodestate.Node) bool { return n.Name == name })
}

// stoppedNodes returns the nodes that an ended run has left out of service, and that need no special care.
func stoppedNodes(r health.Report) (stopped nodestate.Nodes) {
	for _, f := range lists.Filter(unaccepted(r.Findings), isDrained) {
		n := r.States.Of(f.Node)
		hasEnded := n.Run != "" && !n.Running && !n.Manual
		if hasEnded && n.Fits(nodestate.Release) {
			stopped = append(stopped, n)
		}
	}
	return stopped
}

// shortFindings returns the open findings, without what the table of nodes and stoppedNodeLines show.
func shortFindings(r health.Report, stopped nodestate.Nodes) (short []pve.Finding) {
	isUnfinished := hasUnfinishedWork(r)
	showsRollback := slices.ContainsFunc(stopped, func(n nodestate.Node) bool { return n.Fits(nodestate.Rollback) })
	for _, f := range unaccepted(r.Findings) {
		switch {
		case isUnfinished && isMixedVersions(f), isDrained(f) && hasNode(stopped, f.Node):
			continue
		case isDrained(f):
			f.Look = ""
			f.Name = ""
			f.Saw = "run " + f.Run + " has not finished its work on this node"
		case r.OutOfService[f.Node] && f.Remedy == r.States.Of(f.Node).NextStep(): // the node's own entry has this step
			f.Look = ""
			f.Name = ""
			f.Remedy = ""
		case isOpenIncident(f):
			if showsRollback {
				f.Remedy = "find the cause; see: pxrun explain " + f.Name
			}
			showsRollback = true // all incidents have the same rollback
			f.Look = ""
			f.Name = ""
		}
		short = append(short, shortOutage(r, f))
	}
	return short
}

// stoppedWork precedes all other advice. It says how to start the guests that are down, and how to continue a failed run.
func (l Look) stoppedWork(r health.Report) []string {
	lines := l.startLines(r.States, "")
	if r.Unfinished != "" {
		lines = append(lines, l.suggest("A run has failed. To finish it:", l.Advice("pxrun resume "+r.Unfinished))...)
	}
	return lines
}

func (l Look) startLines(nodes nodestate.Nodes, flags string) (lines []string) {
	for _, way := range nodes.Starts(flags) {
		if way.Command == "" {
			lines = append(lines, wrap(Clean(way.Lead), l.Width)...)
		} else {
			lines = append(lines, l.suggest(Clean(way.Lead), l.Advice(way.Command))...)
		}
	}
	return lines
}

// stoppedNodeLines give the state of the nodes, and the commands that end that state.
func (l Look) stoppedNodeLines(stopped nodestate.Nodes) (lines []string) {
	for _, state := range stopped.Lines() {
		lines = append(lines, l.warningLines(state)...)
	}
	offer := func(label, command string) {
		lines = lists.AppendNew(lines, "  "+l.paint(dim, label)+" "+l.Advice(Clean(command)))
	}
	for _, n := range stopped {
		offer("Continue:", "pxrun resume "+n.Run+n.ResumeFlags)
		if n.Fits(nodestate.Rollback) {
			offer("Roll back:", rollbacks.Command+" --arg run="+n.Rollback)
		}
		offer("Return to service as it is:", "pxrun release "+n.Name)
	}
	return lines
}
