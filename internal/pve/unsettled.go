package pve

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Unsettled says what a cluster lacks whose members a host has just changed, by what its nodes say. It is "" when all is well, and also when time alone
// does not mend it: then a task finishes what was cut off, or a gate refuses.
func Unsettled(states []NodeState, host string) string {
	node, found := lists.Find(states, func(s NodeState) bool { return s.Host == host })
	if !found {
		return ""
	}
	name := node.ClusterName()
	switch {
	case node.Err != nil:
		return "is not responding yet"
	case name == "":
		return ""
	}
	in := lists.Filter(states, func(s NodeState) bool { return s.Err == nil && s.ClusterName() == name })
	if conf := NewestConf(in); conf != nil {
		in = slices.DeleteFunc(in, func(s NodeState) bool { // one that was removed still has the old configuration
			_, listed := conf.Node(s.Hostname)
			return !listed
		})
	}
	switch ClassifyJoin(name, node, MembersOf(in, name)).Phase {
	case PhaseMember:
		if len(JoinedEverywhere(node.Hostname, in)) == 0 {
			return ""
		}
	case PhaseCreated, PhaseRunning, PhaseWaiting, PhaseOffline, PhaseUnknown:
	default:
		return ""
	}
	return "its cluster has no quorum yet, or not all nodes are online"
}
