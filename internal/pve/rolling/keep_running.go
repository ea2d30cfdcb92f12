package rolling

// A restart of corosync or pmxcfs endangers guests only through HA's watchdog, which resets the node. On a node that has not
// armed its watchdog, a drain for such an update (Work.KeepsGuests) only migrates the guests that do not stop for it.

// keepsGuests reports whether the node's guests may keep running. An HA guest arms the watchdog of each node that it visits, and
// the watchdog stays armed for ten minutes after the guest has left.
func (p *place) keepsGuests() bool { return p.node != nil && p.node.Work.KeepsGuests && !p.armed }

// keepRunning withdraws the shutdowns and container restarts on such nodes. They are simulated first, and keep their obstacles,
// because they are needed after all if the node is armed by the time of its installation.
func (m *sim) keepRunning(all []leaving) {
	for k := range all {
		l := &all[k]
		was := l.plan
		interrupts := was.Fate == StopsIt || was.restarts()
		if !interrupts || m.guests[l.i].ByHA() || !m.places[m.at[was.From]].keepsGuests() {
			continue
		}
		m.undoMove(l)
		l.plan = Plan{
			ID: was.ID, Kind: was.Kind, Name: was.Name, Guest: was.Guest, From: was.From, MemoryBytes: was.MemoryBytes, Again: was.Again,
			Fate: Stays, Policy: was.Policy, KeepsRunning: true, Why: "the node does not reboot, and HA is not active on it",
		}
	}
}
