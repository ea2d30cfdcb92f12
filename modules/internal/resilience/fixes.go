package resilience

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/failure"
)

const moveQDevice = "run the QDevice on a machine outside the cluster"

// cephFixes is the advice for too few monitors, and for too few copies.
type cephFixes struct{ monitors, copies string }

var nodeFixes = cephFixes{
	monitors: "run Ceph monitors on at least three nodes",
	copies:   "keep copies on more hosts than the pool's min_size",
}

func (l *Layout) locationFixes() cephFixes {
	if len(l.cluster.Locations) > 2 {
		return cephFixes{
			monitors: "spread the monitors, so that each location has fewer than half of them",
			copies:   "give the ceph_pool task a crush_rule whose failure_domain leaves min_size copies outside each location",
		}
	}
	return cephFixes{
		monitors: "run one monitor on a node at a third location, and equally many at the other two",
		copies:   "give the ceph_pool task size = 4, min_size = 2 and a crush_rule with copies_per_domain = 2, with OSDs on two hosts at each location",
	}
}

// votesFix tries changes in the order of their cost, and returns the first with which quorum survives every loss.
func (l *Layout) votesFix() string {
	where := ""
	if len(l.cluster.Locations) > 0 {
		where = " at a separate location"
	}
	now := l.cluster.Ballot
	grown := pve.Ballot{Nodes: append(slices.Clone(now.Nodes), pve.Voter{Votes: 1, Online: true})}
	switch {
	case l.keepsQuorum(now): // so the QDevice goes down with a node
		return moveQDevice
	case l.keepsQuorum(withQDevice(now)):
		return "add a QDevice or another node" + where
	case l.keepsQuorum(grown):
		return "add a node" + where
	case l.keepsQuorum(withQDevice(grown)):
		return "add a node and a QDevice" + where
	}
	return "add or move nodes, so that each node and location has fewer than half of the votes"
}

// withQDevice adds a QDevice if Proxmox VE supports one, which is for an even number of nodes.
func withQDevice(b pve.Ballot) pve.Ballot {
	if len(b.Nodes)%2 != 0 {
		return b
	}
	return pve.Ballot{Nodes: b.Nodes, Device: 1, DeviceOnline: true}
}

func (l *Layout) keepsQuorum(b pve.Ballot) bool {
	losses := slices.AppendSeq(slices.Collect(maps.Values(l.cluster.Locations)), slices.Chunk(l.nodes(), 1))
	return !slices.ContainsFunc(losses, func(nodes []string) bool { return !failure.VotesWithout(b, failure.Loss{Nodes: nodes}).Holds() })
}

func guestFix(cause failure.Cause) string {
	switch cause {
	case failure.NoMemory:
		return "add memory or a node, or give the guests less memory"
	case failure.FencingOrder:
		return "add an HA group or rule that prefers nodes with the guests' disks and enough memory"
	case failure.NoTarget:
		return "allow nodes of another location in the HA group or rule"
	case failure.LocalPart, failure.Choice:
		return "make the guests' disks and devices available at another location"
	default:
		return "use a storage or server that does not depend on one node or location"
	}
}
