package rolling

// turn is when a node goes, beside what its guests ask for.
type turn int

const (
	begun turn = iota // it is out of service already
	canary
	ownCanary // pxrun runs on it, so it follows the other canaries
	anytime
	cephManager
	haMaster
	ours
)

// free reports whether nothing but the others' good speaks for the turn: it gives way to what guests need.
func (t turn) free() bool { return t >= anytime && t <= haMaster }

// turn is that of a node.
func (m *sim) turn(p *place) turn {
	// A canary that is upgraded already may turn out to have nothing to do.
	isCanary := p.node.Canary && (p.ahead == 0 || !p.node.Work.Unsure)
	switch {
	case p.maintained, p.drained:
		return begun
	case isCanary && p.name == m.s.Own.Node:
		return ownCanary
	case p.name == m.s.Own.Node:
		return ours
	case isCanary:
		return canary // somebody wants it so, whatever else it is
	case m.s.Site.HA != nil && m.s.Site.HA.Manager != nil && m.s.Site.HA.Manager.Master == p.name && len(m.ha.index) > 0:
		return haMaster
	case m.s.Ceph != nil && m.s.Ceph.Manager == p.name:
		return cephManager
	}
	return anytime
}

// spill is how much of a node's memory in use would have to go to nodes that are not through yet, and from there again.
func (m *sim) spill(p *place, through int64) int64 { return max(p.capacity-p.free-through, 0) }

// through is the memory that is free on nodes that are through.
func (m *sim) through() (sum int64) {
	for i := range m.places {
		if p := &m.places[i]; p.back && !p.out && p.unfit == "" {
			sum += max(p.free, 0)
		}
	}
	return sum
}

// next is the node that should go next, with the reason; -1 if none is left.
func (m *sim) next(left []int) (at int, why string) {
	through := m.through()
	at = -1
	for _, i := range left {
		if at < 0 || m.before(&m.places[i], &m.places[at], through) {
			at = i
		}
	}
	if at < 0 {
		return -1, ""
	}
	if leader := m.leader(left, at); leader != at {
		return leader, m.s.leadWhy
	}
	return at, m.because(&m.places[at], through)
}

// before reports whether a should go before b: the one whose guests have to move again the least.
func (m *sim) before(a, b *place, through int64) bool {
	turnA, turnB := m.turn(a), m.turn(b)
	if turnA == canary && turnB == canary && a.node.Rank != b.node.Rank {
		return a.node.Rank < b.node.Rank
	}
	if turnA.free() && turnB.free() && a.inPlace() != b.inPlace() {
		return a.inPlace() // guests of the others can then stay on it
	}
	if turnA.free() && turnB.free() && a.ahead != b.ahead {
		return a.ahead < b.ahead
	}
	if turnA.free() && turnB.free() && a.keepsGuests() != b.keepsGuests() {
		return a.keepsGuests() // before the HA guests of the others arm it
	}
	if turnA != turnB {
		return turnA < turnB
	}
	x, y := m.spill(a, through), m.spill(b, through)
	if x != y {
		return x < y
	}
	if x == 0 && through > 0 && a.free != b.free {
		return a.free > b.free // whose room helps those after it the most
	}
	if x, y := a.capacity-a.free, b.capacity-b.free; x != y {
		return x < y
	}
	return a.name < b.name
}

func (m *sim) because(p *place, through int64) string {
	turn := m.turn(p)
	if turn.free() && p.ahead > 0 {
		return "late: it runs a newer version than other nodes, and VMs cannot migrate to older versions"
	}
	switch turn {
	case begun:
		if p.inPlace() {
			return "work on this node has already started"
		}
		if !p.maintained {
			return "it is drained already"
		}
		return "it is in maintenance already"
	case canary, ownCanary:
		return "it is a canary"
	case cephManager:
		return "late: Ceph's active manager is on it"
	case haMaster:
		return "late: it is the HA master"
	case ours:
		return "last: pxrun runs on it"
	}
	switch {
	case p.inPlace():
		return "the node is not drained"
	case len(p.here) == 0:
		return "it has no guests"
	case p.keepsGuests():
		return "HA is not active on it, so no guest has to stop"
	case m.spill(p, through) == 0 && through > 0:
		return "its guests fit on upgraded nodes"
	}
	return "this order minimizes the guest memory that is copied twice (" + count(len(p.here), "guest") + ")"
}
