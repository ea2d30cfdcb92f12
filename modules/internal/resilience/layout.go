package resilience

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// Layout is the design of a cluster. All its parts count as working, since status reports those that are down.
type Layout struct {
	Locations Locations
	// Monitors is the set of nodes with a Ceph monitor.
	Monitors map[string]bool
	// Stretch says that Ceph is in stretch mode, or that the plan enables it.
	Stretch bool
	// Unplaced says that Ceph will move copies.
	Unplaced bool
	// QDeviceMACs are the hardware addresses of the host of a new QDevice.
	QDeviceMACs []string

	cluster failure.Cluster
	ceph    failure.Ceph
	// qdevice is the address of a QDevice that the plan sets up.
	qdevice string
	// losesMonitor says that a Ceph monitor leaves with its node.
	losesMonitor bool
}

// AddNode makes a node a member.
func (l *Layout) AddNode(name string, votes int) {
	l.RemoveNode(name)
	l.cluster.Ballot.Nodes = append(l.cluster.Ballot.Nodes, pve.Voter{Name: name, Votes: votes, Online: true})
}

// RemoveNode removes a member.
func (l *Layout) RemoveNode(name string) {
	l.cluster.Ballot.Nodes = lists.Filter(l.cluster.Ballot.Nodes, func(v pve.Voter) bool { return v.Name != name })
}

// RemoveCeph removes the monitor and the OSDs of a node that leaves for good.
func (l *Layout) RemoveCeph(node string) {
	l.losesMonitor = l.Monitors[node]
	delete(l.Monitors, node)
	l.ceph.Map.OSDs = lists.Filter(l.ceph.Map.OSDs, func(o ceph.OSD) bool { return o.Node() != node })
	l.Unplaced = true
}

// AddQDevice sets up a QDevice with one vote.
func (l *Layout) AddQDevice(address string) {
	l.qdevice = address
	l.cluster.Ballot.Device = 1
	l.cluster.Ballot.DeviceOnline = true
}

// RemoveQDevice removes the QDevice.
func (l *Layout) RemoveQDevice() {
	l.qdevice = ""
	l.cluster.Ballot.Device = 0
}

// SetHA replaces the HA resources, groups and rules.
func (l *Layout) SetHA(s *ha.State) {
	l.cluster.Site.HA = &ha.State{Resources: s.Resources, Groups: s.Groups, Rules: s.Rules, Guests: s.Guests}
}

// AddOSD gives a node another OSD.
func (l *Layout) AddOSD(node, class string, weight float64) {
	l.Unplaced = true
	l.ceph.Unsettled = "" // the new OSD may provide the missing place
	id := 0
	for _, o := range l.ceph.Map.OSDs {
		id = max(id, o.ID+1)
	}
	l.ceph.Map.OSDs = append(l.ceph.Map.OSDs, ceph.OSD{ID: id, Host: node, Class: class, Weight: weight, Above: map[string]string{"root": "default"}})
}

// SetPool adds or changes a pool, or removes it if its size is 0. As in Ceph, an existing rule keeps its definition.
func (l *Layout) SetPool(pool ceph.Pool, wanted ceph.Rule) {
	l.ceph.Map.Pools = lists.Filter(l.ceph.Map.Pools, func(p ceph.Pool) bool { return p.Name != pool.Name })
	if pool.Size == 0 {
		return
	}
	rule, exists := lists.Find(l.ceph.Rules, func(r ceph.Rule) bool { return r.Name == wanted.Name })
	if !exists {
		rule = wanted
		rule.ID = -1 - len(l.ceph.Rules) // Ceph's own IDs are not negative
		rule.Domain = cmp.Or(rule.Domain, "host")
		l.ceph.Rules = append(l.ceph.Rules, rule)
	}
	pool.Rule = rule.ID
	l.ceph.Map.Pools = append(l.ceph.Map.Pools, pool)
}

func (l *Layout) nodes() []string {
	return slices.Sorted(slices.Values(lists.Map(l.cluster.Ballot.Nodes, func(v pve.Voter) string { return v.Name })))
}

// expectsFailures reports whether the cluster has HA or several locations, or loses a monitor that it had.
func (l *Layout) expectsFailures() bool {
	protected := func(r ha.Resource) bool { return r.State != "ignored" && r.State != "disabled" }
	return l.losesMonitor || len(l.cluster.Locations) > 0 || slices.ContainsFunc(l.cluster.Site.HA.Resources, protected)
}

// settleCeph completes the model's input after the last edit.
func (l *Layout) settleCeph() {
	l.cluster.Locations = l.Locations.group(l.nodes())
	if len(l.Monitors) == 0 {
		return
	}
	l.ceph.Unplaced = l.Unplaced
	l.ceph.Monitors = len(l.Monitors)
	l.ceph.Quorum = slices.Sorted(maps.Keys(l.Monitors))
	l.ceph.Map.OSDs = lists.Map(l.ceph.Map.OSDs, func(o ceph.OSD) ceph.OSD {
		above := map[string]string{}
		maps.Copy(above, o.Above)
		for kind, buckets := range l.Locations {
			above[kind] = cmp.Or(buckets[o.Host], above[kind])
		}
		return ceph.OSD{ID: o.ID, Up: true, In: true, Host: o.Host, NodeName: o.NodeName, Class: o.Class, Weight: o.Weight, Above: above}
	})
	if l.Stretch {
		l.stretchPools()
	}
	l.cluster.Ceph = &l.ceph
}

// stretchPools gives all pools what stretch mode requires: two copies in each of two locations.
func (l *Layout) stretchPools() {
	kind, _ := lists.Find(l.Locations.Kinds(), func(kind string) bool { return kind != siteKind })
	for _, pool := range slices.Clone(l.ceph.Map.Pools) {
		l.SetPool(ceph.Pool{Name: pool.Name, Size: 4, MinSize: 2}, ceph.Rule{Name: "stretch mode", Domain: kind, Per: 2})
	}
}

// settleGuests starts the guests that HA will start, and charges the VMs that do not run yet to their node's memory.
func (l *Layout) settleGuests(states []pve.NodeState, runningNow map[int]bool) {
	site := l.cluster.Site
	site.Nodes = map[string]*guest.Node{}
	for _, s := range states {
		site.Nodes[s.Host] = &guest.Node{Name: s.Host, CPUs: s.CPUs, Memory: s.MemoryTotal, Available: s.MemoryAvailable, Running: map[int]guest.Kind{}}
	}
	for i := range site.Guests {
		g := &site.Guests[i]
		resource, _ := site.HA.Resource(g.SID())
		g.Managed = guest.Managed{State: resource.State, Service: ha.Service{State: resource.State}}
		node := site.Nodes[g.Node]
		runs := resource.State == "started" || g.Status == "running"
		if node == nil || !runs {
			continue
		}
		node.Running[g.ID] = g.Kind
		if !runningNow[g.ID] && g.Kind != guest.CT {
			node.Available -= g.Memory
		}
	}
}
