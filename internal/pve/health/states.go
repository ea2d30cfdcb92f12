package health

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
)

// nodeStates needs the reads of ReadWithMaintenance. Without them every state is unknown.
func (s Snapshot) nodeStates(work atWork) nodestate.Nodes {
	facts := lists.Map(s.Nodes, func(n Node) drainrecord.Facts {
		if n.Err != nil {
			return drainrecord.Facts{Node: n.Host, Silent: true}
		}
		return drainrecord.ParseFacts(n.Host, n.answers)
	})
	states := drainrecord.States(facts, s.LastKnown, work.Run, s.unfinishedUpdate())
	for i, n := range s.States() {
		if n.HandedOverBy != "" {
			states[i].Manual = true
			states[i].Run = n.HandedOverBy
		}
		states[i].Running = work.on(states[i].Run)
	}
	return states
}

// unfinishedUpdate is the run of an update that has not reached all nodes, or has an open incident.
func (s Snapshot) unfinishedUpdate() string {
	var update struct {
		Run string `json:"run"`
	}
	if s.shared >= 0 {
		_ = json.Unmarshal(s.Nodes[s.shared].answers.Text(updateRead.Name), &update) // the upgrade reports a damaged record
	}
	return update.Run
}

// FitRemedies replaces the remedies that do not fit a node on which a run has unfinished work. That run installs,
// reboots and collects its jobs, so nobody should do so beside it.
func (r *Report) FitRemedies(findings []pve.Finding) {
	for i, f := range findings {
		n := r.States.Of(f.Node)
		check := f.Problem().Check
		switch {
		case check == "release" && f.Node == "" && f.Subject == "":
			findings[i].Remedy = cmp.Or(r.versionsRemedy(), f.Remedy)
		case n.Run == "":
		case slices.Contains([]string{"reboot", "security", "old_code", "jobs"}, check):
			findings[i].Remedy = n.NextStep()
		case check == "packages" && (n.Running || n.State == nodestate.Installing):
			findings[i].Remedy = n.NextStep()
		case check == "maintenance" && n.Silent:
			findings[i].Remedy = n.NextStep()
		case check == "offline" && n.Running && n.State == nodestate.Rebooting:
			findings[i].Remedy = n.NextStep()
		case check == "offline" && !n.Running && !n.Manual:
			findings[i].Remedy += "; " + n.NextStep()
		}
	}
}

// versionsRemedy is the advice for different versions where a new upgrade does not fit; "" where it does.
func (r *Report) versionsRemedy() string {
	unfinished := lists.First(r.States, func(n nodestate.Node) bool { return n.Run != "" })
	rolledBack := lists.First(r.States, func(n nodestate.Node) bool { return n.State == nodestate.RolledBack })
	switch {
	case unfinished.Name != "":
		return "the work on " + unfinished.Name + " is unfinished; " + unfinished.NextStep()
	case rolledBack.Name != "":
		return rolledBack.Name + " was rolled back; roll the other nodes back too, or wait for a newer update"
	case slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Check == "incidents" }):
		return "an incident has stopped the update; roll the update back, or accept the incident and continue"
	}
	return ""
}
