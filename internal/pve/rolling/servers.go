package rolling

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

// Interruption is what a plan means for the clients of a running guest.
func (p Plan) Interruption(reboots bool) infra.Fate {
	switch {
	case p.Fate == Blocked:
		return p.advisedInterruption()
	case p.Fate == StopsIt:
		return infra.Stops
	case p.restarts():
		return infra.Restarts
	case p.Fate == Stays && reboots:
		return infra.WithNode
	}
	return infra.Runs
}

// advisedInterruption assumes the policy that a blocked guest is offered, so that one refusal shows its consequences too.
func (p Plan) advisedInterruption() infra.Fate {
	fate := infra.Runs
	for _, b := range p.Blocks {
		mustStay := b.onlyStays() && b.Gate != MemoryGate
		switch {
		case mustStay, b.Gate == SingleGate:
			return infra.Stops
		case b.offeredMove() == RestartContainer:
			fate = infra.Restarts
		}
	}
	return fate
}

// resident finds a guest by its ID; nil if it is on no member.
func (m *sim) resident(id int) *resident {
	i, found := slices.BinarySearchFunc(m.guests, id, func(r resident, id int) int { return r.ID - id })
	if !found {
		return nil
	}
	return &m.guests[i]
}

// outage is what the cluster loses while a drained set is out.
func (m *sim) outage(s set) infra.Outage {
	o := m.s.Servers.Judge(func(g guest.Guest) infra.Fate {
		if r := m.resident(g.ID); r == nil || !r.takes() {
			return infra.Off
		}
		p, leaves := s.planOf(g.ID)
		if !leaves {
			return infra.Runs
		}
		return p.Interruption(m.places[m.at[p.From]].node.Work.Reboot != No)
	})
	for _, at := range m.emptied(s.nodes) {
		if p := &m.places[at]; p.node.Work.Reboot != No {
			o = m.s.Servers.WithNodeDown(o, p.name, m.runsOn)
			o = m.s.Servers.WithLostLogins(o, p.name, m.runsOn)
		}
	}
	return o
}

// runsOn is the node that a guest has reached in the simulation, or "" if the guest is stopped.
func (m *sim) runsOn(g guest.Guest) string {
	if r := m.resident(g.ID); r != nil && r.takes() {
		return m.places[r.at].name
	}
	return ""
}

func (s set) planOf(id int) (Plan, bool) {
	for k := range s.guests {
		if s.guests[k].plan.ID == id {
			return s.guests[k].plan, true
		}
	}
	return Plan{}, false
}

// harmBlocks are the harms that are not accepted. Clients on the server's own node only need a policy.
func (m *sim) harmBlocks(s set, harms []infra.Harm) (blocks []Block) {
	for _, h := range harms {
		if m.s.Accepted.Allows(h.Problem) {
			continue
		}
		b := Block{
			Gate: ServerGate, Problem: h.Problem.Name(),
			Saw: h.Saw, Want: h.Want, Look: h.Look, Fix: h.Fix,
		}
		apart := slices.ContainsFunc(h.Clients, func(g guest.Guest) bool { return g.Node != h.Node })
		switch {
		case h.MustStay && !m.s.Policies.Permanent:
			b.Fix = "set the guest's policy to \"leave\", or run pxrun on a host in the nodes' own network"
			b.Override = policyFor([]int{h.Server.ID}, Leave, m.named)
			b.stops = []int{h.Server.ID}
		case len(h.Clients) == 0:
		case m.s.Policies.Permanent && h.Server.ID == 0:
			b.Fix = "move the clients' data to a storage that " + h.Node + " does not serve"
		case m.s.Policies.Permanent:
			b.Fix = "shut the clients down manually, and start them when their server has migrated"
		case !apart:
			ids := lists.Map(h.Clients, func(g guest.Guest) int { return g.ID })
			if p, isGuest := s.planOf(h.Server.ID); isGuest && p.Fate != Stays {
				ids = append(ids, p.ID)
			}
			b.Override = policyFor(ids, Shutdown, m.named)
			b.stops = ids
		}
		for _, id := range b.stops {
			if failure, fails := m.s.Unstartable[id]; fails {
				b.withholdStop(failure)
			}
		}
		blocks = append(blocks, b)
	}
	return blocks
}

// sharedOutage keeps a node from going beside others if a server may go down with it. The others would need that server
// for their votes, their checks or their guests.
func (m *sim) sharedOutage(nodes []int) *Block {
	if len(nodes)+len(m.away) < 2 {
		return nil
	}
	for _, node := range m.without(nodes) {
		if served := m.s.Servers.ServedBy(node); served != "" && !slices.Contains(m.foreign, node) {
			return &Block{Gate: ServerGate, Saw: node + " must be the only node out of service: it serves " + served}
		}
	}
	for _, g := range m.s.Servers.Guests() {
		r := m.resident(g.ID)
		if r != nil && slices.Contains(m.without(nodes), r.Node) && m.mayStop(r, r.Node) {
			return &Block{Gate: ServerGate, Saw: r.Node + " must be the only node out of service: the cluster depends on " + g.String()}
		}
	}
	for _, node := range m.without(nodes) {
		for _, i := range m.places[m.at[node]].here {
			r := &m.guests[i]
			isWithdrawn := r.running && m.s.Withdrawn.Selects(&r.Guest) && !slices.Contains(m.foreign, node)
			if isWithdrawn || m.s.Apart.Selects(&r.Guest) && m.mayStop(r, node) {
				return &Block{Gate: ServerGate, Saw: node + " must be the only node out of service: a gate protects " + r.String()}
			}
		}
	}
	return m.sharingAlone(nodes)
}

// mayStop reports whether the run's drain of a node may stop the guest.
func (m *sim) mayStop(r *resident, node string) bool {
	policy := r.policy
	if own, differs := m.s.Settings[node]; differs {
		policy, _ = own.Policies.of(&r.Guest)
	}
	return !slices.Contains(m.foreign, node) && slices.Contains([]Policy{Auto, Shutdown, Leave, RestartContainer}, policy)
}

// lostArbiter names the guest that provides the QDevice, if it goes down in this round or is on a node that is out.
func (m *sim) lostArbiter() string {
	for _, g := range m.s.Servers.Guests() {
		r := m.resident(g.ID)
		if r == nil || !m.s.Servers.Has(g.ID, infra.QDevice) {
			continue
		}
		stoppedByDrain := m.places[r.at].drained && !r.running
		if stoppedByDrain || slices.Contains(m.without(nil), r.Node) {
			return g.String()
		}
	}
	return m.arbiter
}

// ArbiterRemedy is for a QDevice that is a guest, and would go down with a node.
const ArbiterRemedy = `let that guest migrate (policy "auto", "restart_container" or "migrate_with_disks"), ` +
	"or move the QDevice to a machine outside the cluster"

// explainHeldArbiter replaces ArbiterRemedy if the guest has the policy Auto, which no other policy would improve on.
func (m *sim) explainHeldArbiter(s set, b *Block) {
	for _, l := range s.guests {
		if l.plan.Guest == m.arbiter && m.guests[l.i].policy == Auto {
			b.Fix = "let that guest migrate (" + l.plan.Why + "), or move the QDevice to a machine outside the cluster"
		}
	}
}

// restartArbiter brings the QDevice back if an earlier drain of a node has stopped it.
func (m *sim) restartArbiter(at int) {
	for _, i := range m.places[at].here {
		if r := &m.guests[i]; !r.running && m.s.Servers.Has(r.ID, infra.QDevice) {
			m.arbiterBack = true
		}
	}
}
