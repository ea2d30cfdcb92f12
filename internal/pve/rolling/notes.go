package rolling

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// warnings are worth knowing and stop nothing.
func (m *sim) warnings(p *Proof) []string {
	out := m.s.Servers.Notes()
	if m.s.Ceph != nil {
		out = append(out, m.s.Ceph.Warnings...)
	}
	for _, rule := range m.ha.rules.Ignored {
		out = append(out, "the HA manager ignores rules that contradict each other: "+rule.String())
	}
	out = append(out, m.schedulerWarnings()...)
	out = append(out, m.nobody()...)
	out = append(out, m.autostartWarnings(p)...)
	out = append(out, m.pendingWarnings(p)...)
	if p.LosesQuorum {
		out = append(out, "no QDevice: "+pve.QuorumLossCost)
	}
	for i := range m.places {
		if n := &m.places[i]; n.capacity > 0 && n.first < 0 {
			out = append(out, fmt.Sprintf("the memory of %s is overcommitted by %s, counting its running guests and the reserve", n.name, guest.FormatBytes(-n.first)))
		}
	}
	return out
}

// pendingWarnings names the pending changes of the guests that the run stops and starts, by whichever policy.
func (m *sim) pendingWarnings(p *Proof) (out []string) {
	for g := range p.guestPlans {
		if !g.Stopping() {
			continue
		}
		if pending := m.resident(g.ID).Pending; len(pending) > 0 {
			out = lists.AppendNew(out, fmt.Sprintf("%s has pending changes (%s), which take effect when the run starts the guest again; "+
				"review them: %s pending %d", g.Guest, strings.Join(pending, ", "), g.Kind.Tool(), g.ID))
		}
	}
	return out
}

// nobody tells of policies that no guest has: whoever wrote them may have meant another.
func (m *sim) nobody() (out []string) {
	named := m.namedPolicies()
	for _, id := range slices.Sorted(maps.Keys(named.Guests)) {
		if !slices.ContainsFunc(m.guests, func(r resident) bool { return r.ID == id }) {
			out = append(out, fmt.Sprintf("the argument \"guests\" has a policy for %d (%s), but there is no such guest", id, named.Guests[id]))
		}
	}
	for _, tag := range slices.Sorted(maps.Keys(named.Tags)) {
		if !slices.ContainsFunc(m.guests, func(r resident) bool { return slices.Contains(r.Tags, tag) }) {
			out = append(out, fmt.Sprintf("the argument \"tagged\" has a policy for %q (%s), but no guest has that tag", tag, named.Tags[tag]))
		}
	}
	return out
}

// mayChange says what may be otherwise when it comes to it.
func (m *sim) mayChange(p *Proof) []string {
	if len(p.Rounds) == 0 {
		return nil
	}
	var out []string
	note := func(applies bool, text string) {
		if applies {
			out = append(out, text)
		}
	}
	steps := p.Steps()
	some := func(f func(Plan) bool) bool {
		return slices.ContainsFunc(steps, func(s Step) bool { return slices.ContainsFunc(s.Guests, f) })
	}
	note(slices.ContainsFunc(m.s.Nodes, func(n Node) bool { return n.Work.MayStay }),
		"pxrun decides after the download whether each node needs a drain. Approving this plan also approves the drains.")
	drains := slices.ContainsFunc(steps, func(s Step) bool { return !s.InPlace })
	note(drains && !m.single(), "Guest placement may change if guests start, stop, migrate or get more memory; "+
		"pxrun recalculates it before each drain.")
	note(some(func(g Plan) bool { return g.ByHA && g.Fate == Moves }),
		"The HA manager decides where HA guests go; the plan predicts this from the HA rules.")
	note(m.s.Scheduler == dynamic,
		"The dynamic HA scheduler chooses targets by the load at migration time; the plan uses the current load.")
	note(slices.ContainsFunc(p.Rounds, func(r Round) bool { return len(r.Nodes) > 1 }) && p.Moves > 0,
		"If free memory is low, the nodes of a batch are drained one at a time, which takes longer.")
	note(some(func(g Plan) bool { return g.Locked != "" }),
		"The run waits for locked guests. If a guest stays locked, the run stops before draining its node.")
	note(some(func(g Plan) bool { return g.Fate == Moves && g.RAMBytes > 0 }),
		"A migration takes longer than estimated if the VM changes its memory faster than the network can copy it.")
	note(slices.ContainsFunc(steps, func(s Step) bool { return s.Reboot == Perhaps }),
		"pxrun decides whether a node needs a reboot after installing its packages.")
	note(slices.ContainsFunc(m.s.Nodes, func(n Node) bool { return n.Work.Manual }),
		"Times and downtimes include one reboot, but not the manual work.")
	note(drains && m.s.Ceph != nil,
		"Ceph is checked again just before each node stops. This plan reflects the current state, with all nodes up.")
	return out
}
