package rolling

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

// single reports whether there is one node, in a cluster or not, apart from a spare that is off.
func (m *sim) single() bool {
	return (len(m.places) == 1 && len(m.s.Ballot.Nodes) <= 1) || m.restartsAlone()
}

// restartsAlone reports whether one of two nodes is off, and the other regains quorum by itself after a reboot.
func (m *sim) restartsAlone() bool {
	ballot := m.s.Ballot
	if len(ballot.Nodes) != 2 || len(m.s.Away) > 0 {
		return false
	}
	for _, g := range m.s.Servers.Guests() {
		if m.s.Servers.Has(g.ID, infra.QDevice) {
			ballot.DeviceOnline = false // a guest cannot start before its node has quorum
		}
	}
	for i, spare := range ballot.Nodes {
		if slices.Contains(m.s.Spares, spare.Name) && ballot.RestartsAlone(ballot.Nodes[1-i].Name) {
			return true
		}
	}
	return false
}

// alone decides about a running guest of a single node.
func (m *sim) alone(l *leaving) {
	const why = "there is no other node"
	switch r := &m.guests[l.i]; {
	case r.policy == Shutdown, m.autoMayStop(r):
		m.stop(l, why)
	case r.policy == Leave:
		m.leave(l, why)
	case !m.keep(l, Refuse):
		l.fixed = true
		b := Block{
			Gate: SingleGate, Saw: "running, and " + why + " to migrate to", Want: "permission to shut guests down and start them again",
			Look: "qm list; pct list",
		}
		if failure, fails := m.s.Unstartable[r.ID]; fails {
			b.Gate = GuestGate
			b.withholdStop(failure)
		} else {
			b.stops = m.lackingStopPolicy(r.at)
			b.Override = policyFor(b.stops, Shutdown, m.named)
		}
		l.block(b)
	}
}

// lackingStopPolicy are the running guests of a node that need a policy in order to stop, and can start again.
func (m *sim) lackingStopPolicy(at int) (ids []int) {
	for _, i := range m.places[at].here {
		r := &m.guests[i]
		_, fails := m.s.Unstartable[r.ID]
		mayStop := r.policy == Shutdown || r.policy == Leave || m.autoMayStop(r)
		mustStop := r.running && !m.spared(r)
		if mustStop && !mayStop && !fails {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// keep lets a guest run on if stops are deferred and its node does not reboot, and reports whether it does. otherwise
// is its policy for a reboot.
func (m *sim) keep(l *leaving, otherwise Policy) bool {
	node := m.places[m.guests[l.i].at].node
	if !m.s.DeferStops || node == nil || node.Work.Reboot != No {
		return false
	}
	l.plan.Fate, l.plan.Policy, l.plan.Deferred, l.plan.Why = Stays, otherwise, true, "the node does not reboot"
	l.noteSuspension()
	return true
}

// BlocksOf are the blocks of some guests. Those that one permission lifts on a single node become one.
func BlocksOf(plans []Plan) (out []Block) {
	for _, p := range plans {
		for _, b := range p.Blocks {
			if i := slices.IndexFunc(out, func(o Block) bool { return o.Gate == SingleGate }); i >= 0 && b.Gate == SingleGate {
				out[i].Guest += ", " + b.Guest
				continue
			}
			out = append(out, b)
		}
	}
	return out
}

// lacksPartner completes the block for one of two nodes without a QDevice that stays up; nil if the loss of quorum is allowed.
func (m *sim) lacksPartner(b *Block) *Block {
	if why := m.s.Site.HA.Armed(); why != "" {
		b.Saw += "; " + why + ", so the other node could fence itself"
		if m.s.Ballot.Pair() {
			b.Look, b.Fix = "ha-manager status", ha.Disarm
		}
		return b
	}
	if m.s.QuorumLoss {
		return nil
	}
	b.Saw += "; " + pve.QuorumLossCost
	if m.s.Ballot.Pair() {
		b.Fix = "set up a QDevice"
	}
	b.Override = permit.Set("allow_quorum_loss", true)
	return b
}
