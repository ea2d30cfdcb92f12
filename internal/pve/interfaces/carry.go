package interfaces

import (
	"fmt"
	"net/netip"
	"slices"
)

// Drops says how a configuration differs from the running links that carry an address, in a way that can take the address off the
// network; "" if it does not.
func (c Config) Drops(links Links, a netip.Addr) string {
	for _, l := range links {
		at := slices.IndexFunc(l.Addrs, func(have Address) bool { return have.Local == a })
		if at < 0 || a.IsLoopback() {
			continue
		}
		for _, i := range c.up() {
			if links.own(i.Name) == l.Name && (slices.Contains(i.Addresses, l.Addrs[at].Prefix()) || i.dynamic(a)) {
				return c.dropsBelow(links, i.Name, len(links))
			}
		}
		return fmt.Sprintf("%s would not come up with %s", l.Name, l.Addrs[at].Prefix())
	}
	return ""
}

// dropsBelow follows ports and parents. The depth ends a loop.
func (c Config) dropsBelow(links Links, name string, depth int) string {
	i := c.describe(name)
	l, _ := links.Get(name)
	if i.Kind == Other || depth == 0 {
		return ""
	}
	if i.Parent != "" && l.Parent != "" && links.own(i.Parent) != l.Parent {
		return fmt.Sprintf("%s would no longer be on %s", name, l.Parent)
	}
	for _, port := range links {
		listed := slices.ContainsFunc(i.Ports, func(p string) bool { return links.own(p) == port.Name })
		if port.Master == links.own(name) && !listed && !isGuestPort(port.Name) {
			return fmt.Sprintf("%s would lose its port %s", name, port.Name)
		}
	}
	for _, lower := range i.lower() {
		if drops := c.dropsBelow(links, lower, depth-1); drops != "" {
			return drops
		}
	}
	return ""
}

// OnLink reports whether an address is in the network of a link, so that no gateway lies between.
func (ls Links) OnLink(a netip.Addr) bool {
	return slices.ContainsFunc(ls, func(l Link) bool {
		return slices.ContainsFunc(l.Addrs, func(own Address) bool { return own.Prefix().Contains(a) })
	})
}
