package rolling

import (
	"fmt"

	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Versions are those that the node has afterwards, as far as they are known.
func (w Work) Versions() guest.Versions {
	return guest.Versions{QEMU: w.QEMU, Server: w.Server, Manager: w.Manager}
}

// goesBackTooFar says why a node cannot take a VM once the run has given it older versions; "" if it can. Such a VM
// restarts where it is. Otherwise all of them would gather on the last node, and restart there.
func (m *sim) goesBackTooFar(r *resident, to int) string {
	p := &m.places[to]
	if r.Kind != guest.VM || p.node == nil || !p.node.Work.Versions().Behind(m.x.Versions(p.name)) {
		return ""
	}
	if why := m.s.Site.TooOld(r.Guest, m.x.Versions(r.Node), p.node.Work.Versions()); why != "" {
		return p.name + " is rolled back to an older version: " + why
	}
	return ""
}

// needlesslyOlder reports whether a node is behind a VM's own, other than by this run. Proxmox does not guarantee
// such a migration, so it is the last choice.
func (m *sim) needlesslyOlder(r *resident, to int) bool {
	p := &m.places[to]
	possible := len(m.s.Site.Machines) > 0 && r.Kind == guest.VM
	return possible && !p.upgraded && m.x.Versions(p.name).Behind(m.x.Versions(r.Node))
}

// blockPinned refuses to let a VM go down whose config pins a machine type that its node is about to lose.
func (m *sim) blockPinned(l *leaving) bool {
	r := &m.guests[l.i]
	p := &m.places[r.at]
	if p.node == nil || !p.node.Work.Versions().Behind(m.x.Versions(p.name)) {
		return false
	}
	why := p.node.Work.Versions().Lacks(r.Machine, m.x.Versions(p.name))
	if why == "" {
		return false
	}
	l.fixed = true
	l.block(Block{
		Gate: GuestGate, Code: guest.OlderTarget,
		Saw:  "it would not start after the rollback: " + why + ", which its config pins",
		Want: "a machine type that the older version supports", Look: fmt.Sprintf("qm config %d", r.ID),
		Fix: fmt.Sprintf("pin an older machine type with qm set %[1]d --machine, then run: qm reboot %[1]d", r.ID),
	})
	return true
}
