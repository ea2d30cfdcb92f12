package interfaces

import (
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Mismatch is an interface that fails the check of ifquery -c.
type Mismatch struct {
	Name string
	// Option says that an option other than the list of ports has failed.
	Option bool
	// Applied says that ifupdown2 has already brought the interface up with its present stanza.
	Applied bool
}

// BootDisturbs reports whether a boot may change something that is in use when it configures a mismatched interface.
func (c Config) BootDisturbs(links Links, m Mismatch) bool {
	i := c.describe(m.Name)
	l, _ := links.Get(m.Name)
	removedCard := func(name string) bool {
		_, exists := links.Get(name)
		return !exists && c.describe(name).Kind == NIC
	}
	running := func(p netip.Prefix) bool { return slices.ContainsFunc(links, func(l Link) bool { return l.has(p) }) }
	if removedCard(m.Name) && slices.ContainsFunc(i.Addresses, running) {
		return true // another card has the address now, and would lose it
	}
	// A link of a routed mesh may have no address of its own.
	if used := links.inUse(m.Name) || m.Option && l.Carrier(); !used {
		competes := func(p netip.Prefix) bool { return links.OnLink(p.Addr()) }
		addsRoutes := len(i.Gateways) > 0 || i.Dynamic4 && !removedCard(m.Name) || slices.ContainsFunc(i.Addresses, competes)
		// The ports of other kinds, such as Open vSwitch, are not known.
		return slices.ContainsFunc(i.Ports, links.inUse) || !m.Applied && (addsRoutes || i.Kind == Other)
	}

	lacksCard := slices.ContainsFunc(i.Ports, removedCard)
	i.Ports = slices.DeleteFunc(lists.Map(i.Ports, links.own), removedCard)
	unlisted := func(port Link) bool {
		return port.Master == l.Name && !isGuestPort(port.Name) && !slices.Contains(i.Ports, port.Name)
	}
	if lacksCard && slices.ContainsFunc(links, unlisted) {
		return true // the missing card would replace a working port
	}
	if m.Applied && i.has("up", "post-up") {
		i.MTU = 0 // a hook may set another MTU
	}
	// ifupdown2 also saves a stanza that it has failed to apply, so the running state must confirm the explanation.
	explained := m.Applied || lacksCard && !m.Option
	return !explained || len(i.differences(c, links)) > 0
}

// inUse reports whether a link has an address, a master, a port or a VLAN.
func (ls Links) inUse(name string) bool {
	l, exists := ls.Get(name)
	routable := func(a Address) bool { return a.Local.IsGlobalUnicast() }
	attached := func(other Link) bool { return other.Master == l.Name || other.Parent == l.Name }
	return exists && (l.Master != "" || slices.ContainsFunc(l.Addrs, routable) || slices.ContainsFunc(ls, attached))
}
