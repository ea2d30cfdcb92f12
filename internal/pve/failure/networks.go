package failure

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

// linkNetworks returns all networks of the interfaces that have a link's addresses.
func linkNetworks(conf *pve.CorosyncConf, members []pve.NodeState) map[int][]netip.Prefix {
	networks := map[int][]netip.Prefix{}
	for _, s := range members {
		node, _ := conf.Node(s.Hostname)
		for link, text := range node.Links {
			addresses := s.HostnameAddrs
			if address, err := netip.ParseAddr(text); err == nil {
				addresses = []netip.Addr{address}
			} else if text != s.Hostname && text != s.FQDN {
				continue
			}
			for _, i := range s.Interfaces {
				if slices.ContainsFunc(i.Addrs, func(p netip.Prefix) bool { return slices.Contains(addresses, p.Addr()) }) {
					routable := lists.Filter(i.Addrs, func(p netip.Prefix) bool { return p.Addr().IsGlobalUnicast() })
					networks[link] = lists.AppendNew(networks[link], lists.Map(routable, netip.Prefix.Masked)...)
				}
			}
		}
	}
	return networks
}

// SetHops takes the result of infra.FirstHops. An address outside all networks of the members is reached through their gateway.
func (c *Cluster) SetHops(hops map[infra.Role][]netip.Addr, members []pve.NodeState) {
	var attached []netip.Prefix
	for _, s := range members {
		for _, i := range s.Interfaces {
			attached = lists.AppendNew(attached, lists.Map(i.Addrs, netip.Prefix.Masked)...)
		}
	}
	c.Hops = map[infra.Role][]netip.Addr{}
	for role, addresses := range hops {
		for _, a := range addresses {
			next := []netip.Addr{a}
			if a.IsValid() && !contains(attached, a) {
				next = hops[infra.Gateway]
			}
			c.Hops[role] = append(c.Hops[role], next...)
		}
	}
}

func contains(networks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a) })
}

// withoutNetwork predicts the loss of a link's network, with all that uses it.
func (m *model) withoutNetwork(link int) Outcome {
	networks := m.Networks[link]
	overlaps := func(other netip.Prefix) bool { return slices.ContainsFunc(networks, other.Overlaps) }
	inside := func(a netip.Addr) bool { return contains(networks, a) }
	loss := Loss{CephNetwork: m.Ceph != nil && slices.ContainsFunc(m.Ceph.Networks, overlaps)}
	loss.Links = lists.Filter(m.links(), func(other int) bool { return other == link || slices.ContainsFunc(m.Networks[other], overlaps) })
	var doubts []Doubt
	if len(networks) == 0 {
		doubts = append(doubts, Doubt{OfQuorum, "the link's network is unknown"})
	}
	for _, s := range m.providers {
		for _, role := range s.roles {
			hops := m.Hops[role]
			unresolved := len(hops) == 0 || slices.Contains(hops, netip.Addr{})
			switch lost := lists.Filter(hops, inside); {
			case role == infra.QDevice && (unresolved || len(lost) > 0):
				loss.QDevice = true
			case slices.Contains([]infra.Role{infra.QDevice, infra.Gateway, infra.DNS, infra.NetworkAccess}, role), s.storage != "":
			case len(lost) > 0 && len(lost) == len(hops):
				loss.Unreachable = append(loss.Unreachable, role)
			case len(lost) > 0, unresolved:
				doubts = lists.AppendNew(doubts, Doubt{OfStorage, s.name + " may be reached through this network"})
			}
		}
	}
	o := m.predict(loss)
	if loss.QDevice && !o.Quorum {
		o.Reasons = append(o.Reasons, "the QDevice is not known to have another network")
	}
	o.Unknown = append(o.Unknown, doubts...)
	return o
}

// withCut predicts the loss of the line between two locations, while all other machines still reach both.
func (m *model) withCut() Outcome {
	online := onlineNodes(m.Ballot)
	one := m.Locations[slices.Min(slices.Collect(maps.Keys(m.Locations)))]
	located := m.locatedNodes()
	witnessed := len(m.Locations) > 2 || !lists.ContainsAll(located, online)
	var o Outcome
	if witnessed {
		o = m.predict(Loss{})
		o.addDoubt(OfQuorum, "if a node reaches two locations that do not reach each other, corosync may never settle")
	} else {
		o = m.predict(Loss{Cut: one})
	}
	for _, s := range m.Servers {
		inside := len(s.Neighbours) > 0 || m.lacksLocation(s)
		if inside && m.needs(Loss{Cut: one}, s) {
			o.addDoubt(OfGuests, "a location may not reach "+s.Name+", which is not declared to be in a third location")
		}
	}
	if m.Ceph != nil && (witnessed || m.Ballot.Device > 0 || m.Ceph.Map.Stretch) {
		o.addDoubt(OfStorage, "corosync and Ceph choose their location independently, and may keep different ones")
	}
	return o
}
