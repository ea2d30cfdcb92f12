package rolling

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// window says what does not fit into the time that there is.
func (m *sim) window(p *Proof) {
	limit := m.s.Window.Seconds()
	if limit <= 0 || len(p.Rounds) == 0 {
		return
	}
	if first := p.Rounds[0].Seconds; first > limit {
		p.Blocks = append(p.Blocks, Block{
			Gate: WindowGate, Node: p.Rounds[0].Nodes[0], Saw: fmt.Sprintf("it takes about %s, but the window has %s: %s short", span(first), span(limit), span(first-limit)),
			Want: "time for at least one node", Fix: "set a longer window",
		})
	}
}

// warnings are worth knowing and stop nothing.
func (m *sim) warnings(p *Proof) []string {
	var out []string
	if m.s.Ceph != nil {
		out = append(out, m.s.Ceph.Warnings...)
	}
	for _, rule := range m.ha.ignored {
		out = append(out, "the HA manager ignores rules that contradict each other: "+rule)
	}
	out = append(out, m.schedulerWarnings()...)
	out = append(out, m.nobody()...)
	out = append(out, m.autostartWarnings(p)...)
	if p.LosesQuorum {
		out = append(out, "no QDevice: "+pve.QuorumLossCost)
	}
	for i := range m.places {
		if n := &m.places[i]; n.capacity > 0 && n.first < 0 {
			out = append(out, fmt.Sprintf("the memory of %s is overcommitted by %s, counting its running guests and the reserve", n.name, guest.FormatBytes(-n.first)))
		}
	}
	if total := p.Seconds; m.s.Window > 0 && total > m.s.Window.Seconds() {
		out = append(out, fmt.Sprintf("the run takes about %s, longer than the %s available: what does not fit is left for the next run", span(total), span(m.s.Window.Seconds())))
	}
	return out
}

// nobody tells of policies that no guest has: whoever wrote them may have meant another.
func (m *sim) nobody() (out []string) {
	named := m.namedPolicies()
	for _, id := range slices.Sorted(maps.Keys(named.Guests)) {
		if !slices.ContainsFunc(m.guests, func(r resident) bool { return r.ID == id }) {
			out = append(out, fmt.Sprintf("the argument guests has a policy for %d (%s), and there is no such guest", id, named.Guests[id]))
		}
	}
	for _, tag := range slices.Sorted(maps.Keys(named.Tags)) {
		if !slices.ContainsFunc(m.guests, func(r resident) bool { return slices.Contains(r.Tags, tag) }) {
			out = append(out, fmt.Sprintf("the argument tagged has a policy for %q (%s), and no guest has that tag", tag, named.Tags[tag]))
		}
	}
	return out
}

// mayChange says what may be otherwise when it comes to it.
func (m *sim) mayChange(p *Proof) []string {
	if len(p.Rounds) == 0 {
		return nil
	}
	out := []string{"Guests that are started, stopped, moved or given more memory in the meantime change the placement; it is recalculated before each node."}
	if m.single() {
		out = nil
	}
	some := func(f func(Plan) bool) bool {
		return slices.ContainsFunc(p.Rounds, func(r Round) bool {
			return slices.ContainsFunc(r.Steps, func(s Step) bool { return slices.ContainsFunc(s.Guests, f) })
		})
	}
	if some(func(g Plan) bool { return g.ByHA && g.Fate == Moves }) {
		out = append(out, "The HA manager decides where HA guests go; the plan predicts this from its rules.")
	}
	if m.s.Scheduler == dynamic {
		out = append(out, "The dynamic scheduler of the HA manager chooses by the load at that moment; the plan uses the current load.")
	}
	if slices.ContainsFunc(p.Rounds, func(r Round) bool { return len(r.Nodes) > 1 }) && p.Moves > 0 {
		out = append(out, "Where memory is tight, the nodes of a round are drained one after the other, which takes longer.")
	}
	if some(func(g Plan) bool { return g.Locked != "" }) {
		out = append(out, "The run waits for locked guests; one that stays locked stops the run before its node.")
	}
	if some(func(g Plan) bool { return g.Fate == Moves && g.RAMBytes > 0 }) {
		out = append(out, "A VM that dirties memory faster than the network transfers it takes longer than estimated.")
	}
	if slices.ContainsFunc(p.Rounds, func(r Round) bool {
		return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Reboot == Perhaps })
	}) {
		out = append(out, "Whether a node restarts is known when its packages are installed.")
	}
	if slices.ContainsFunc(m.s.Nodes, func(n Node) bool { return n.Work.Manual }) {
		out = append(out, "Times and downtimes include one reboot, but not the manual work.")
	}
	if m.s.Ceph != nil {
		out = append(out, "Ceph is asked again just before each node stops: this answer reflects the current state, with all nodes up.")
	}
	return out
}

// span is a time for people.
func span(seconds float64) string {
	return humanize.Span(time.Duration(seconds * float64(time.Second)).Round(time.Second))
}
