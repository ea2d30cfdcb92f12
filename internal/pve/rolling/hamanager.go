package rolling

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// placement foretells where the HA manager puts services: by node affinity with its priorities, resource affinity both ways,
// and its scheduler (reference §5.1). It decides itself, in the end.
type placement struct {
	homes    map[string]map[int]int // by service: the nodes it may run on with their priorities
	strict   map[string]bool
	together map[string][]string
	apart    map[string][]string
	index    map[string]int // guests by service id
	failback map[string]bool
	// unknown are services in rules that cannot be interpreted, with the reason.
	unknown map[string]string
	ignored []string // rules that contradict each other, which Proxmox VE ignores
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
	p := &placement{
		homes: map[string]map[int]int{}, strict: map[string]bool{}, together: map[string][]string{}, apart: map[string][]string{},
		index: map[string]int{}, failback: map[string]bool{}, unknown: map[string]string{},
	}
	for i := range m.guests {
		if r := &m.guests[i]; r.ByHA() {
			p.index[r.SID()] = i
		}
	}
	state := m.s.Site.HA
	if state == nil || len(p.index) == 0 {
		return p
	}
	p.groups(state)
	p.rules(m, state)
	return p
}

// groups reads which guests return to a better node.
func (p *placement) groups(state *ha.State) {
	groups := map[string]ha.Group{}
	for _, g := range state.Groups {
		groups[g.Name] = g
	}
	for _, r := range state.Resources {
		p.failback[r.SID] = r.Failback
		if g, ok := groups[r.Group]; ok && r.Group != "" {
			p.failback[r.SID] = !g.NoFailback
		}
	}
}

func (p *placement) home(m *sim, sid string, nodes ha.Nodes, strict bool) {
	at := map[int]int{}
	for name, priority := range nodes {
		if i, ok := m.at[name]; ok {
			at[i] = priority
		}
	}
	p.homes[sid], p.strict[sid] = at, strict
}

// rules reads those of Proxmox VE 9. Rules that contradict each other are ignored by it.
func (p *placement) rules(m *sim, state *ha.State) {
	names := make([]string, len(m.places))
	for i := range m.places {
		names[i] = m.places[i].name
	}
	rules := slices.Clone(state.Rules)
	slices.SortFunc(rules, func(a, b ha.Rule) int { return cmp.Compare(a.ID, b.ID) })
	bad := map[string]bool{}
	for _, c := range ha.Conflicts(rules, names) {
		if c.Kept {
			continue
		}
		for _, id := range c.Rules {
			bad[id] = true
		}
		p.ignored = append(p.ignored, c.String())
	}
	for _, r := range rules {
		if !r.Disabled && !bad[r.ID] && r.Unknown() != "" {
			for _, sid := range r.Resources {
				p.unknown[sid] = r.Unknown()
			}
		}
	}
	recovery := state.Recovery(names)
	for sid := range p.index {
		if home, bound := recovery.Home(sid); bound {
			p.home(m, sid, home.Preferred(names), home.Strict)
		}
		if partners := recovery.Partners(sid); len(partners) > 0 {
			p.together[sid] = lists.Filter(partners, func(other string) bool { return other != sid })
		}
		if others := recovery.Separated(sid); len(others) > 0 {
			p.apart[sid] = others
		}
	}
}

// choose is the node on which the HA manager would have a service, and why. at < 0 is none. home is the node that it left for
// the sake of maintenance, to which it goes back; -1 if it left none.
func (p *placement) choose(m *sim, i, home int) (at int, why string) {
	sid := m.guests[i].SID()
	now := m.guests[i].at
	if why := p.unknown[sid]; why != "" {
		return -1, "no target can be predicted: " + why
	}
	beside, avoid := p.neighbours(m, sid)
	stays := beside[now] > 0 || !avoid[now]
	if home >= 0 && !p.failback[sid] && p.allowed(m, sid, now) && stays {
		return now, "its failback is off"
	}
	c, top, some := p.candidates(m, sid, beside, avoid)
	if home >= 0 && c.good(m, home, top) {
		return home, "the HA manager migrates it back"
	}
	prefers := m.preference(i)
	at = -1
	for k := range m.places {
		if c.good(m, k, top) && (at < 0 || prefers(k, at)) {
			at = k
		}
	}
	switch {
	case at < 0:
		return -1, c.nowhere(some)
	case home >= 0 && c.most == now:
		return now, "a positive affinity rule keeps it with the guests on that node"
	case home >= 0 && c.good(m, now, top):
		return now, "it is on the HA manager's preferred node"
	}
	return at, c.reason(top, m.criterion())
}

// candidates applies the rules to a service with these neighbours. top and some are the results of candidates.top.
func (p *placement) candidates(m *sim, sid string, beside map[int]int, avoid map[int]bool) (c candidates, top int, some bool) {
	homes, bound := p.homes[sid]
	c = candidates{homes: homes, bound: bound, strict: p.strict[sid], avoid: avoid, most: -1}
	top, some = c.top(m)
	// Companions on nodes that are ruled out do not count (pve-ha-manager 5.2.0, apply_positive_resource_affinity).
	maps.DeleteFunc(beside, func(at, _ int) bool { return !c.good(m, at, top) })
	c.most = majority(beside)
	return c, top, some
}

// hasRules reports whether a rule or group says where a service runs.
func (p *placement) hasRules(sid string) bool {
	return len(p.homes[sid])+len(p.together[sid])+len(p.apart[sid]) > 0 || p.unknown[sid] != ""
}

// allowed reports whether a service may be on a node at all.
func (p *placement) allowed(m *sim, sid string, at int) bool {
	if !m.places[at].haOnline || m.places[at].out {
		return false
	}
	_, named := p.homes[sid][at]
	return named || !p.strict[sid]
}

// neighbours are where the services are that one must run beside, and those that it must avoid.
func (p *placement) neighbours(m *sim, sid string) (beside map[int]int, avoid map[int]bool) {
	for _, other := range p.together[sid] {
		if i, ok := p.index[other]; ok && m.present(i) {
			if beside == nil {
				beside = map[int]int{}
			}
			beside[m.guests[i].at]++
		}
	}
	for _, other := range p.apart[sid] {
		if i, ok := p.index[other]; ok && m.present(i) {
			if avoid == nil {
				avoid = map[int]bool{}
			}
			avoid[m.guests[i].at] = true
			if from, migrating := m.departed[i]; migrating {
				avoid[from] = true
			}
		}
	}
	return beside, avoid
}

// present reports whether the HA manager counts a service on a node that is there.
func (m *sim) present(i int) bool {
	at := &m.places[m.guests[i].at]
	return m.guests[i].counts() && at.haOnline && !at.out
}

// majority is the node with the most neighbours, the first by name of equals; -1 without any.
func majority(beside map[int]int) int {
	best := -1
	for at, n := range beside {
		if best < 0 || n > beside[best] || n == beside[best] && at < best {
			best = at
		}
	}
	return best
}

// used is the share of a node's memory that would be used with so much more on it.
func (p *place) used(more int64) float64 {
	if p.capacity <= 0 {
		return 2
	}
	return float64(p.capacity-p.free+more) / float64(p.capacity)
}
