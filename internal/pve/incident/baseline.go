package incident

import (
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Baseline is a moment of a cluster. It is stored, so its fields stay.
type Baseline struct {
	// Nodes are those that answered.
	Nodes map[string]NodeBaseline `json:"nodes,omitempty"`
	// Known is the trouble that the cluster had already.
	Known []string `json:"known,omitempty"`
	// Faults has the fingerprints of each subject's known faults. It is nil in a mark of an older version.
	Faults map[string][]string `json:"faults,omitzero"`
	// Causes name the unavailable and full storages, and the failed units.
	Causes []string `json:"causes,omitempty"`
}

// NodeBaseline is a node's part of a mark.
type NodeBaseline struct {
	// At is by the node's own clock, as its traces are.
	At   time.Time `json:"at"`
	Boot string    `json:"boot"`
	// Running are its guests, as "vm100", and Agents those whose agent answered.
	Running []string `json:"running,omitempty"`
	Agents  []string `json:"agents,omitempty"`
	// Devices are by boot ID and the kernel's name.
	Devices map[string]map[string]Device `json:"devices,omitempty"`
	// ContainerDevices are the paths in its /dev that containers mount.
	ContainerDevices []string `json:"container_devices,omitempty"`
	// Tried is the time of the baseline of its functions. Works has those that worked then, each with the Unix time up to
	// which the node's changes have been checked.
	Tried time.Time        `json:"tried,omitzero"`
	Works map[string]int64 `json:"works,omitempty"`
}

// IsZero reports whether the mark has no node.
func (m Baseline) IsZero() bool { return len(m.Nodes) == 0 }

// Baseline is the moment of the reading.
func (r Reading) Baseline() Baseline {
	m := Baseline{}.Follow(r).WithResults(r, nil)
	s := search{mark: m, Reading: r}
	faults := slices.Concat(s.loggedFaults(), s.pausedGuests(), r.failingStarts(), s.withoutRolledBack(r.failingBackups()))
	for _, n := range r.nodes {
		for _, job := range n.replication {
			faults = append(faults, candidate{Incident: Incident{trouble: job.trouble()}, fault: r.gist(job.why)})
		}
	}
	for _, c := range slices.Concat(faults, s.findings()) {
		m.Known = append(append(m.Known, c.trouble), c.Former...)
	}
	m.Known = lists.SortedSet(m.Known)
	m.Faults = fingerprints(faults)
	m.Causes = r.presentCauses()
	return m
}

// Recent are the crashes and faults in a reading's traces, whenever they were.
func (r Reading) Recent() []Incident {
	s := search{mark: Baseline{}.Follow(r), Reading: r}
	return lists.Map(s.recent(), func(c candidate) Incident { return c.Incident })
}

func (s search) recent() (events []candidate) {
	for _, n := range s.nodes {
		events = slices.Concat(events, s.guestEnds(n), s.faults(n))
	}
	return s.undismissed(events)
}

func (s search) undismissed(all []candidate) []candidate {
	return lists.Filter(all, func(c candidate) bool { return s.ruleFor(c, rules) == "" })
}

// Follow adds the nodes that answer for the first time, and notes whose agent answers now. An agent that cannot be
// asked stays as it was. The mark's times are kept.
func (m Baseline) Follow(r Reading) Baseline {
	nodes := map[string]NodeBaseline{}
	maps.Copy(nodes, m.Nodes)
	for _, n := range r.nodes {
		if n.silent != "" {
			continue
		}
		own, marked := nodes[n.host]
		if !marked {
			own = NodeBaseline{At: n.now.UTC(), Boot: n.boot, Running: lists.SortedSet(n.running)}
			own.ContainerDevices = lists.SortedSet(n.containerDevices.present)
		}
		untold := lists.Filter(own.Agents, func(key string) bool { return !r.tellsOfAgent(key) })
		own.Agents = lists.SortedSet(n.agents, untold)
		own.Devices = n.rememberDevices(own.Devices)
		nodes[n.host] = own
	}
	m.Nodes = nodes
	return m
}

// Age is how old the mark is at a reading, by the nodes' clocks.
func (m Baseline) Age(r Reading) time.Duration {
	var ages []time.Duration
	for _, n := range r.nodes {
		if own, marked := m.Nodes[n.host]; marked && n.silent == "" {
			ages = append(ages, n.now.Sub(own.At))
		}
	}
	if len(ages) == 0 {
		return 0
	}
	return slices.Min(ages)
}

func (m Baseline) ran(guest string) bool {
	for _, n := range m.Nodes {
		if slices.Contains(n.Running, guest) {
			return true
		}
	}
	return false
}
