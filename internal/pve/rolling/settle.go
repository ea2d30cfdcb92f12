package rolling

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// Relocation is a move that the HA manager makes of its own accord. Guest is on the node that it leaves.
type Relocation struct {
	Guest guest.Guest
	To    string
	Way   guest.Way
}

// Manager is what the HA manager's decisions depend on, beside its state.
type Manager struct {
	Nodes     []string
	Scheduler string
	// RebalanceOnStart is ha-rebalance-on-start. Version is that of pve-ha-manager.
	RebalanceOnStart bool
	Version          string
}

// settleRounds bounds the simulation of rules that never come to rest.
const settleRounds = 4

// Settle predicts the moves with which the HA manager satisfies its rules and groups (pve-ha-manager 5.2.0, Manager.pm,
// next_state_request_start and next_state_started). A migration that is under way counts as not begun.
func (h Manager) Settle(state *ha.State) (out []Relocation) {
	m := h.sim(state)
	relocate := func(i, home int) bool {
		r := &m.guests[i]
		to, _ := m.ha.choose(m, i, home)
		if to < 0 || to == r.at {
			return false
		}
		way := map[guest.Kind]guest.Way{guest.VM: guest.Live, guest.CT: guest.Restart}[r.Kind]
		if !r.running {
			way = guest.Offline
		}
		out = append(out, Relocation{Guest: r.Guest, To: m.places[to].name, Way: way})
		m.move(i, to)
		return true
	}
	for i := range m.guests {
		if r := &m.guests[i]; r.Managed.Service.State == "request_start" {
			if h.RebalanceOnStart && !r.running {
				relocate(i, -1)
			}
			m.account(r, r.at, -1)
			r.Managed.Service.State = "started"
			m.account(r, r.at, 1)
		}
	}
	for range settleRounds {
		m.departed = map[int]int{}
		for i := range m.guests {
			r := &m.guests[i]
			if from := r.at; r.Managed.Service.State == "started" && relocate(i, from) {
				m.departed[i] = from
				m.account(r, from, 1)
			}
		}
		if len(m.departed) == 0 {
			break
		}
		for i, from := range m.departed {
			m.account(&m.guests[i], from, -1)
		}
	}
	return out
}

// sim is the cluster as the HA manager alone sees it, with the guests in the order in which it takes them.
func (h Manager) sim(state *ha.State) *sim {
	site := &guest.Site{HA: state, Nodes: map[string]*guest.Node{"": {HAManager: h.Version}}}
	m := &sim{s: &Situation{Site: site, Scheduler: h.Scheduler}, at: map[string]int{}}
	manager := cmp.Or(state.Manager, &ha.Manager{})
	for i, name := range slices.Sorted(slices.Values(h.Nodes)) {
		online := cmp.Or(manager.Nodes[name], "online") == "online"
		m.at[name], m.places = i, append(m.places, place{name: name, haOnline: online})
	}
	requested := map[string]string{}
	for _, r := range state.Resources {
		requested[r.SID] = r.State
	}
	for _, g := range slices.SortedFunc(slices.Values(state.Guests), func(a, b ha.Guest) int { return cmp.Compare(a.SID, b.SID) }) {
		at, member := m.at[g.Node]
		if !member {
			continue
		}
		v := manager.Services[g.SID]
		r := resident{Guest: guest.Named(g), at: at, origin: at, running: g.Running == "running" || v.Running}
		r.Memory = int64(state.GuestUsage[r.ID].Max.Memory)
		r.Managed.State = requested[g.SID]
		switch {
		case r.Managed.State != "started":
		case v.Troubled() && v.State != "", v.State == "freeze", !m.places[at].haOnline && manager.Nodes[g.Node] != "maintenance":
			r.Managed.Service.State = "freeze" // it counts, and stays
		case v.State == "started", v.State == "migrate", v.State == "relocate":
			r.Managed.Service.State, r.running = "started", true
		default:
			r.Managed.Service.State, r.running = "request_start", g.Running != "stopped"
		}
		m.places[at].here = append(m.places[at].here, len(m.guests))
		m.guests = append(m.guests, r)
	}
	m.ha = newPlacement(m)
	m.initScheduler()
	return m
}
