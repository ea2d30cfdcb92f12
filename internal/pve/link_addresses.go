package pve

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// IsLinkName reports whether a ringN_addr is a host name and not an address.
func IsLinkName(value string) bool {
	_, err := netip.ParseAddr(value)
	return value != "" && err != nil
}

// Resolved returns the configuration with the host names in ringN_addr replaced by the addresses that corosync on the given
// nodes uses for them. A name stays if none of them reaches its node (corosync 3.1, corosync-cfgtool -n lists only
// reachable peers). The result is for comparing and must not be written to a cluster. Without names it is c itself.
func (c *CorosyncConf) Resolved(states ...NodeState) *CorosyncConf {
	if c == nil {
		return nil
	}
	out := c
	for i, n := range c.Nodes {
		for link, value := range n.Links {
			if !IsLinkName(value) {
				continue
			}
			address := addressInUse(states, n, link)
			if address == "" {
				continue
			}
			if out == c {
				out = new(*c)
				out.Root, out.Nodes = c.Root.clone(), slices.Clone(c.Nodes)
			}
			entry := out.Root.Sub("nodelist").all("node")[i]
			entry.Settings["name"], entry.Settings[fmt.Sprintf("ring%d_addr", link)] = n.Name, address
			out.Nodes[i] = confNode(entry)
		}
	}
	return out
}

// addressInUse is the address of a node on a link, as the running corosync of any node has it; "" if none does.
func addressInUse(states []NodeState, n ConfNode, link int) string {
	for _, s := range states {
		for _, l := range s.Links {
			switch {
			case l.Link != link || l.Local == "":
			case l.NodeID == n.ID:
				return l.Remote
			case s.Hostname == n.Name:
				return l.Local
			}
		}
	}
	return ""
}

// StaleLink is a link that a node's corosync runs differently from the configuration, because it has not reloaded yet or
// has rejected the reload.
type StaleLink struct {
	Link int
	Saw  string
}

// StaleLinks compares the links that the node's corosync runs with a configuration. Each link is listed at most once.
func (s NodeState) StaleLinks(conf *CorosyncConf) []StaleLink {
	var stale []StaleLink
	own, _ := conf.Node(s.Hostname)
	for _, l := range s.Links {
		peer, found := lists.Find(conf.Nodes, func(n ConfNode) bool { return n.ID == l.NodeID })
		switch {
		case !found || l.NodeID == own.ID || slices.ContainsFunc(stale, func(old StaleLink) bool { return old.Link == l.Link }):
		case peer.Links[l.Link] == "":
			stale = append(stale, StaleLink{l.Link, fmt.Sprintf("corosync still has link %d", l.Link)})
		case AddressesDiffer(l.Local, own.Links[l.Link]) || AddressesDiffer(l.Remote, peer.Links[l.Link]):
			stale = append(stale, StaleLink{l.Link, fmt.Sprintf("corosync still connects %s to %s on link %d", l.Local, l.Remote, l.Link)})
		}
	}
	return stale
}

// AddressesDiffer reports whether both are IP addresses, and not two spellings of the same one.
func AddressesDiffer(a, b string) bool {
	x, errX := netip.ParseAddr(a)
	y, errY := netip.ParseAddr(b)
	return errX == nil && errY == nil && x.Unmap().WithZone("") != y.Unmap().WithZone("")
}
