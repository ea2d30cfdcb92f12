package rolling

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

// Apart are the tags by which the site's gates select guests. Guests with the same such tag are peers: they provide one service
// together, so they stop one at a time, and stay on different nodes if they can.
type Apart []string

// TagsOf are the tags by which gates select any of the guests.
func (a Apart) TagsOf(guests ...guest.Guest) (tags Apart) {
	for _, g := range guests {
		tags = lists.AppendNew(tags, lists.Common(a, g.Tags)...)
	}
	return tags
}

// Selects reports whether a gate selects the guest.
func (a Apart) Selects(g *guest.Guest) bool {
	return lists.Overlap(a, g.Tags)
}

// ArePeers reports whether a gate selects both guests.
func (a Apart) ArePeers(g, other *guest.Guest) bool {
	return g.ID != other.ID && lists.Overlap(lists.Common(a, g.Tags), other.Tags)
}

// peersOn counts the running peers of a guest on a node.
func (m *sim) peersOn(r *resident, at int) int {
	if !m.s.Apart.Selects(&r.Guest) {
		return 0
	}
	return len(lists.Filter(m.places[at].here, func(i int) bool {
		return m.guests[i].running && m.s.Apart.ArePeers(&r.Guest, &m.guests[i].Guest)
	}))
}

// hasPeerAmong reports whether a peer of a guest leaves the same node in the way that matches selects.
func (m *sim) hasPeerAmong(l leaving, others []leaving, matches func(leaving) bool) bool {
	g := &m.guests[l.i].Guest
	return m.s.Apart.Selects(g) && slices.ContainsFunc(others, func(o leaving) bool {
		return o.plan.From == l.plan.From && matches(o) && m.s.Apart.ArePeers(g, &m.guests[o.i].Guest)
	})
}

// takePeersFromHA lets pxrun migrate the containers of gates before the maintenance begins, unless an HA rule decides where they
// run. The HA manager asks no gate: it would restart them all at once, and again when the maintenance ends.
func (m *sim) takePeersFromHA(all []leaving) {
	for k := range all {
		l := &all[k]
		g := &m.guests[l.i].Guest
		if l.ha && l.moves && g.Kind == guest.CT && m.s.Apart.Selects(g) && !m.ha.hasRules(g.SID()) {
			l.ha = false
			l.plan.ByHA = false
		}
	}
}

// StopsWithPeer is the note on a guest that cannot stop alone.
const StopsWithPeer = "it stops together with another guest of its gate, because both run on the same node"

// noteSimultaneousStops warns of the peers that cannot stop one at a time.
func (m *sim) noteSimultaneousStops(all []leaving) {
	staysDown := func(l leaving) bool {
		node := m.places[m.at[l.plan.From]].node
		reboots := node != nil && node.Work.Reboot != No
		return l.plan.Fate == StopsIt || l.plan.Policy == Leave && l.plan.Interruption(reboots) == infra.WithNode
	}
	restartsByHA := func(l leaving) bool { return l.ha && l.plan.Interruption(false) == infra.Restarts }
	for k, l := range all {
		for _, together := range []func(leaving) bool{staysDown, restartsByHA} {
			if together(l) && m.hasPeerAmong(l, all, together) {
				all[k].plan.Notes = append(all[k].plan.Notes, StopsWithPeer)
			}
		}
	}
}

// countDisplaced counts the guests that end on another node than their own, and that bring_home could return.
func (m *sim) countDisplaced() int {
	if m.s.Policies.Permanent || m.s.Return == ReturnMoved {
		return 0
	}
	return len(lists.Filter(m.guests, func(r resident) bool { return r.at != r.origin && !r.ByHA() }))
}
