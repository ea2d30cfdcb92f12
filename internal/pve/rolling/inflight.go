package rolling

import (
	"slices"
)

// inFlight are the guests that have yet to leave nodes that are away.
func (m *sim) inFlight() (all []*resident) {
	for at := range m.places {
		p := &m.places[at]
		if !slices.Contains(m.away, p.name) || slices.Contains(m.s.Failed, p.name) || !m.x.Online(p.name) {
			continue
		}
		for _, i := range p.here {
			r := &m.guests[i]
			if stays := r.Template || r.named && (r.policy == Shutdown || r.policy == Leave); r.takes() && !stays {
				all = append(all, r)
			}
		}
	}
	return all
}

// boundFor is a guest in flight that only this node can take, such as by its replica; nil if there is none.
func (m *sim) boundFor(at int) *resident {
	for _, r := range m.inFlight() {
		fit := m.fit(r.class)
		var targets []int
		for to, p := range m.places {
			if !p.out && p.unfit == "" && m.could(r, to, fit) {
				targets = append(targets, to)
			}
		}
		if slices.Equal(targets, []int{at}) {
			return r
		}
	}
	return nil
}

// drainBeside plans the drain of a node while others are still being emptied, and leaves the simulation as it was. Each drain chooses its
// own targets, so the memory in flight is kept free on every node: if the plans fit then, they fit wherever those guests land. It returns
// no plans if nothing is in flight.
func (m *sim) drainBeside(at int) (out []Plan, fit bool) {
	var reserved int64
	for _, r := range m.inFlight() {
		reserved += r.Memory
	}
	if reserved == 0 || m.s.Overcommit {
		return nil, true
	}
	for i := range m.places {
		m.places[i].free -= reserved
	}
	m.places[at].out = true
	trial := set{nodes: []int{at}, guests: m.drain([]int{at})}
	// Even an empty node can go only if the guests in flight do not need it.
	fit = slices.ContainsFunc(m.places, func(p place) bool { return !p.out && p.unfit == "" && p.free >= 0 })
	m.undo(trial)
	for i := range m.places {
		m.places[i].free += reserved
	}
	out = plans(trial.guests)
	return out, fit && !slices.ContainsFunc(out, func(p Plan) bool {
		return slices.ContainsFunc(p.Blocks, func(b Block) bool { return b.Gate == MemoryGate })
	})
}
