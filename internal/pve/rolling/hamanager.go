package rolling

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/pve/ha"
)

// placement foretells where the HA manager puts services: ha.Recovery applies the rules, and the scheduler chooses among the nodes
// that they leave (reference §5.1). The manager decides itself, in the end.
type placement struct {
	rules    ha.Recovery
	index    map[string]int // guests by service id
	failback map[string]bool
	// unknown are services in rules that cannot be interpreted, with the reason.
	unknown map[string]string
}

// counts reports whether the HA manager counts a guest as a service of its node.
func (r *resident) counts() bool {
	if !r.ByHA() {
		return false
	}
	switch r.Managed.Service.State {
	case "", "stopped", "request_start":
		return false
	}
	return true
}

// transient reports whether the HA manager is at work on a service in a way that ends by itself, or by the drain's doing.
// One that is being stopped is planned as if it stayed up.
func (r *resident) transient() bool {
	switch r.Managed.Service.State {
	case "migrate", "relocate", "request_start", "request_start_balance", "request_stop", "freeze":
		return r.ByHA()
	}
	return false
}

// going is where the HA manager is moving a service right now; -1 if it is not.
func (m *sim) going(i int) int {
	s := m.guests[i].Managed.Service
	to, ok := m.at[s.Target]
	if !ok || s.State != "migrate" && s.State != "relocate" || s.Node != m.places[m.guests[i].at].name || m.places[to].out {
		return -1
	}
	return to
}

func newPlacement(m *sim) *placement {
	p := &placement{index: map[string]int{}, failback: map[string]bool{}, unknown: map[string]string{}}
	for i := range m.guests {
		if r := &m.guests[i]; r.ByHA() {
			p.index[r.SID()] = i
		}
	}
	state := m.s.Site.HA
	if state == nil || len(p.index) == 0 {
		return p
	}
	p.rules = m.s.withRulesEnabled().Recovery(sortedKeys(m.at))
	for _, r := range state.Resources {
		p.failback[r.SID] = r.Failback
		if g, ok := state.Group(r.Group); ok {
			p.failback[r.SID] = !g.NoFailback
		}
	}
	for _, r := range state.Rules {
		if !r.Disabled && r.Unknown() != "" {
			for _, sid := range r.Resources {
				p.unknown[sid] = r.Unknown()
			}
		}
	}
	return p
}

// choose is the node on which the HA manager would have a service, and why. at < 0 is none. home is the node that it left for
// the sake of maintenance, to which it goes back; -1 if it left none.
func (p *placement) choose(m *sim, i, home int) (at int, why string) {
	sid := m.guests[i].SID()
	now := m.guests[i].at
	if why := p.unknown[sid]; why != "" {
		return -1, "no target can be predicted: " + why
	}
	c := m.applyHARules(sid)
	if home >= 0 {
		mayStay := slices.Contains(c.Nodes, m.places[now].name)
		switch {
		case !p.failback[sid] && c.Tolerates(m.places[now].name):
			return now, "its failback is off"
		case slices.Contains(c.Nodes, m.places[home].name):
			return home, "the HA manager migrates it back"
		case mayStay && c.JoinsPartners:
			return now, "a positive affinity rule keeps it with the guests on that node"
		case mayStay:
			return now, "it is on the HA manager's preferred node"
		}
	}
	prefers := m.preference(i)
	at = -1
	for _, name := range c.Nodes {
		if k := m.at[name]; at < 0 || prefers(k, at) {
			at = k
		}
	}
	return at, cmp.Or(c.Why, m.criterion())
}

// applyHARules returns what the rules leave a service of the nodes that are there.
func (m *sim) applyHARules(sid string) ha.Choice {
	online := make([]string, 0, len(m.places))
	for at := range m.places {
		if p := &m.places[at]; p.haOnline && !p.out {
			online = append(online, p.name)
		}
	}
	return m.ha.rules.Choose(sid, online, m.locateService)
}

// locateService returns the node on which the HA manager counts a service, and the node that the service is leaving.
func (m *sim) locateService(sid string) (node, source string) {
	i, managed := m.ha.index[sid]
	if !managed || !m.guests[i].counts() {
		return "", ""
	}
	if from, migrating := m.departed[i]; migrating {
		source = m.places[from].name
	}
	return m.places[m.guests[i].at].name, source
}

// hasRules reports whether a rule or group says where a service runs.
func (p *placement) hasRules(sid string) bool { return p.rules.HasRules(sid) || p.unknown[sid] != "" }

// used is the share of a node's memory that would be used with so much more on it.
func (p *place) used(more int64) float64 {
	if p.capacity <= 0 {
		return 2
	}
	return float64(p.capacity-p.free+more) / float64(p.capacity)
}
