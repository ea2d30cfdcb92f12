package rolling

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// The schedulers of the HA manager (pve-ha-manager 5.2.0, Usage/*.pm). None of them checks whether a guest fits.
const (
	basic   = "basic"   // counts guests
	static  = "static"  // weighs their configured processors and memory
	dynamic = "dynamic" // weighs the measured load of nodes
)

func (m *sim) weighs() bool { return m.s.Scheduler == static || m.s.Scheduler == dynamic }

// initScheduler sets up the HA manager's view of the nodes.
func (m *sim) initScheduler() {
	state := m.s.Site.HA
	if state == nil {
		return
	}
	m.countsAll = ha.CountsAllGuests.In(map[string]string{ha.Package: m.masterVersion()})
	for i := range m.places {
		p := &m.places[i]
		p.usage = state.NodeUsage[p.name]
		if n := m.s.Site.Nodes[p.name]; n != nil {
			p.usage.Max.Memory = cmp.Or(p.usage.Max.Memory, float64(n.Memory))
		}
		measured := p.usage.Used
		p.usage.Used = ha.Load{}
		for _, g := range p.here {
			m.account(&m.guests[g], i, 1)
		}
		if m.s.Scheduler == dynamic {
			p.usage.Used = measured
		}
	}
}

// masterVersion is the version of the HA stack on the master, or the newest one if the master was not asked.
func (m *sim) masterVersion() (version string) {
	for name, n := range m.s.Site.Nodes {
		if manager := m.s.Site.HA.Manager; manager != nil && name == manager.Master && n.HAManager != "" {
			return n.HAManager
		}
		version = newer(version, n.HAManager)
	}
	return version
}

// account adds a guest to the HA manager's view of a node (sign 1), or removes it (-1).
func (m *sim) account(r *resident, at, sign int) {
	if counted := r.counts() || m.countsAll && r.running && !r.ByHA(); !counted {
		return
	}
	p := &m.places[at]
	p.services += sign
	if !m.weighs() {
		return
	}
	load := m.limits(r)
	if m.s.Scheduler == dynamic && (at == r.origin || !r.ByHA()) { // a service that the manager moves counts in full
		load = m.s.Site.HA.GuestUsage[r.ID].Used
	}
	p.usage.Used.CPUs += float64(sign) * load.CPUs
	p.usage.Used.Memory += float64(sign) * load.Memory
}

// limits are the most that a guest may use. pvestatd's count of processors covers vcpus, and containers without a limit.
func (m *sim) limits(r *resident) ha.Load {
	return ha.Load{CPUs: cmp.Or(m.s.Site.HA.GuestUsage[r.ID].Max.CPUs, float64(r.Cores)), Memory: float64(r.Memory)}
}

// preference returns whether the scheduler strictly prefers one node to another for a guest.
func (m *sim) preference(i int) func(a, b int) bool {
	if !m.weighs() {
		return func(a, b int) bool { return m.places[a].services < m.places[b].services }
	}
	online, index := make([]ha.Usage, 0, len(m.places)), make([]int, len(m.places))
	for at := range m.places {
		if p := &m.places[at]; p.haOnline && !p.out {
			index[at], online = len(online), append(online, p.usage)
		}
	}
	scores := ha.Scores(online, m.limits(&m.guests[i]))
	return func(a, b int) bool { return scores[index[a]] > scores[index[b]] }
}

// criterion describes the node that the scheduler chooses.
func (m *sim) criterion() string {
	switch {
	case m.weighs():
		return "the least loaded node, according to the " + m.s.Scheduler + " scheduler"
	case m.countsAll:
		return "the node with the fewest guests"
	}
	return "the node with the fewest HA services"
}

// schedulerWarnings report what the HA manager may do beyond the plan.
func (m *sim) schedulerWarnings() []string {
	switch {
	case len(m.ha.index) == 0:
		return nil
	case !m.weighs() && cmp.Or(m.s.Scheduler, basic) != basic:
		return []string{fmt.Sprintf("pxrun does not know the HA scheduler %q: the targets of HA guests are predicted as for the basic scheduler", m.s.Scheduler)}
	case !m.weighs() || !m.s.Site.AutoRebalance:
		return nil
	}
	var containers []string
	movable := false
	for _, r := range m.s.Site.HA.Resources {
		if i, ok := m.ha.index[r.SID]; ok && r.State == "started" && !r.NoRebalance {
			movable = true
			if m.guests[i].Kind == guest.CT {
				containers = append(containers, r.SID)
			}
		}
	}
	if !movable {
		return nil
	}
	text := "HA auto-rebalance is on: the run makes the load uneven, so expect migrations of HA guests that are not in this plan"
	if len(containers) > 0 {
		text += ", with a restart for containers (" + strings.Join(containers, ", ") + ")"
	}
	return []string{text + "; to avoid these migrations, turn off ha-auto-rebalance in the datacenter option \"crs\" until the run has finished"}
}
