package cluster

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve"
)

// newcomers are the fresh nodes that a task of the runbook joins to a running cluster. That task checks them, once they
// have their network. A member that was installed anew is none: the cluster misses it.
func newcomers(t module.Target, cluster string, states []pve.NodeState) (names []string) {
	members := pve.MembersOf(states, cluster)
	if len(members) == 0 {
		return nil
	}
	for _, s := range states {
		if pve.ClassifyJoin(cluster, s, members).Phase == pve.PhaseFresh && willJoin(t, s.Host) {
			names = append(names, s.Host)
		}
	}
	return names
}

func willJoin(t module.Target, node string) bool {
	for _, join := range depends.Declared[*nodeJoinArgs](t) {
		if len(join.Nodes) == 0 || slices.Contains(join.Nodes, node) {
			return true
		}
	}
	return false
}
