package rolling

import "maps"

// Settings are the fields of a Situation that each node's drain may set differently. They hold while that node is drained and
// released, for all guests on it and all targets.
type Settings struct {
	Policies   Policies
	Return     Return
	Reserve    Reserve
	Overcommit bool
	Speeds     Speeds
}

func (r Reserve) of(memory int64) int64 { return max(r.Bytes, memory*int64(r.Percent)/100) }

// adopt puts the settings of a node into effect.
func (m *sim) adopt(at int) {
	own, ok := m.s.Settings[m.places[at].name]
	if !ok {
		return
	}
	if own.Reserve != m.s.Reserve {
		m.reserve(own.Reserve)
	}
	s := *m.s
	s.Policies, s.Return, s.Reserve, s.Overcommit, s.Speeds = own.Policies, own.Return, own.Reserve, own.Overcommit, own.Speeds
	m.s = &s
	for _, i := range m.places[at].here {
		r := &m.guests[i]
		r.policy, r.named = own.Policies.of(&r.Guest)
	}
}

// reserve changes how much memory is kept free on every node.
func (m *sim) reserve(r Reserve) {
	for i := range m.places {
		p := &m.places[i]
		n := m.s.Site.Nodes[p.name]
		if n == nil || p.unfit != "" && p.capacity == 0 {
			continue
		}
		used := p.capacity - p.free
		p.capacity = n.Memory
		p.keep(n.Kept + r.of(n.Memory))
		if p.node != nil {
			p.keep(p.node.ReserveBytes)
		}
		p.free -= used
	}
}

// namedPolicies are the policies that any node has for a guest or a tag.
func (m *sim) namedPolicies() Policies {
	if len(m.s.Settings) == 0 {
		return m.s.Policies
	}
	all := Policies{Tags: map[string]Policy{}, Guests: map[int]Policy{}}
	for _, node := range sortedKeys(m.s.Settings) {
		maps.Copy(all.Tags, m.s.Settings[node].Policies.Tags)
		maps.Copy(all.Guests, m.s.Settings[node].Policies.Guests)
	}
	return all
}
