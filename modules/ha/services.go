package ha

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

const startServices = "systemctl enable --now " + ha.UnitCRM + " " + ha.UnitLRM + " on each node; if a unit is masked, unmask it first"

func stoppedUnits(states []pve.NodeState) map[string][]string {
	stopped := map[string][]string{}
	for _, s := range states {
		for _, name := range []string{ha.UnitCRM, ha.UnitLRM, ha.UnitWatchdog} {
			if active := s.Units[name].Active; active == "inactive" || active == "failed" {
				stopped[s.Host] = append(stopped[s.Host], name)
			}
		}
	}
	return stopped
}

// disabledNodes checks only the LRM, whose unit starts the other two.
func disabledNodes(states []pve.NodeState) (nodes []string) {
	for _, s := range states {
		lrm := s.Units[ha.UnitLRM]
		if lrm.Running() && lrm.IsSwitchedOff() {
			nodes = append(nodes, s.Host)
		}
	}
	return nodes
}

// noManager reports whether the CRM is known to run on no node.
func (w *world) noManager() bool {
	mayRun := func(node string) bool { return !slices.Contains(w.stopped[node], ha.UnitCRM) }
	return len(w.nodes) > 0 && !slices.ContainsFunc(w.nodes, mayRun)
}

func mayStartServices(t module.Target) bool {
	effects := forecast.Opaque | forecast.Services | forecast.Reboots | forecast.PowersOn | forecast.Upgrades | forecast.Replaces
	return forecast.Of(t).May(effects)
}

// checkServices refuses steps and moves that would wait for a service of HA that does not run.
func (w *world) checkServices(t module.Target, steps []step, moves []module.Moved) *module.Refusal {
	var acting []string
	for _, s := range steps {
		if s.goal.needsManager() {
			g, _ := w.Guest(s.goal.sid)
			acting = lists.AppendNew(acting, g.Node)
		}
	}
	for _, move := range moves {
		acting = lists.AppendNew(acting, move.From, move.To)
	}
	awaitsFirstRound := w.Manager == nil && slices.ContainsFunc(steps, func(s step) bool { return s.first != nil })
	waits := len(acting) > 0 || awaitsFirstRound
	if !waits || mayStartServices(t) || t.Situation().Comparing {
		return nil
	}
	refusal := &module.Refusal{
		Gate: "high availability of cluster " + w.cluster, Want: "running HA services, since the task waits for them",
		Look: "systemctl status " + ha.UnitCRM + " " + ha.UnitLRM + " " + ha.UnitWatchdog, Fix: startServices,
	}
	if w.noManager() {
		refusal.Saw = ha.UnitCRM + " is not running on any node"
		return refusal
	}
	for _, node := range acting {
		if units := lists.Without(w.stopped[node], ha.UnitCRM); len(units) > 0 {
			refusal.Saw = node + " does not run " + names(units)
			return refusal
		}
	}
	return nil
}

func (w *world) warnOfServices(t module.Target) {
	fix := startServices
	if mayStartServices(t) {
		fix += ", unless an earlier task does that"
	}
	for _, node := range slices.Sorted(maps.Keys(w.stopped)) {
		t.Warn(node, "HA needs "+names(w.stopped[node])+", which the node does not run; "+fix)
	}
	for _, node := range w.disabled {
		t.Warn(node, ha.UnitLRM+" is disabled: HA will be off on the node after its next boot; "+fix)
	}
}
