package incidents

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

const gate = module.IncidentGate

const (
	fixForward = "find out whether the update is the cause. If so, wait for a fixed version and start a new run: " +
		"a resumed run would install the same version"
	fixCeph = "find the cause (ceph health detail; ceph crash ls), repair it, and then accept the incident. Ceph cannot be downgraded: " +
		"if its new version is the cause, do not restart its other daemons, and upgrade again when a fixed version is available"
	fixBack     = rollbacks.IncidentFix + ": "
	fixRollback = "find the cause of the incident: the update that is being rolled back does not explain this incident"
)

// refusal has one for each incident. The first also names the guests that are left down, and each node's packages.
func refusal(open []incident.Incident, down []string, updated map[string][]string, fix string) error {
	if len(open) == 0 {
		return nil
	}
	var all module.Refusals
	got := map[string][]string{}
	for _, i := range open {
		// If no node has got packages since the baseline, it may still have an update: Ceph's restarts follow the installations.
		if i.Node != "" && i.Kind != incident.Unread && len(updated)+len(i.Packages) > 0 {
			got[i.Node] = i.Packages
		}
		r := &module.Refusal{Gate: gate, Code: reasons.Incident, Saw: i.Event(), Want: "no incident since the upgrade started", Look: i.Look, Fix: fix}
		if i.OfCeph() {
			r.Fix = fixCeph
		}
		if i.Look != "" && i.Node != "" {
			r.Look = "on " + i.Node + ": " + i.Look
		}
		all = append(all, accept.Named(r, i.Problem()))
	}
	maps.Copy(got, updated)
	all[0].Saw = strings.Join(slices.Concat([]string{all[0].Saw}, down, whoGotWhat(got)), "\n")
	return all
}

// whoGotWhat has one line for the nodes that got the same packages.
func whoGotWhat(got map[string][]string) []string {
	var lines []string
	nodes := slices.Sorted(maps.Keys(got))
	for _, node := range nodes {
		alike := lists.Filter(nodes, func(other string) bool { return slices.Equal(got[other], got[node]) })
		if alike[0] == node {
			lines = append(lines, incident.Got(strings.Join(alike, ", "), got[node]))
		}
	}
	return lines
}
