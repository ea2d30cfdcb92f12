package cluster

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// checkOwnName refuses a node whose name pvecm cannot use. If an earlier task changes the node it only warns: that task may fix
// /etc/hosts, and this one is planned again after it.
func checkOwnName(t module.Target, s pve.NodeState, gate string) module.Refusals {
	found := lists.Filter(resolutionFindings(s), func(f pve.Finding) bool { return !f.UpgradeSafe })
	if len(found) > 0 && mayFixNetwork(forecast.Of(t).On(s.Host)) {
		t.Warn(s.Host, found[0].Saw+"; this task is refused unless an earlier task fixes the problem")
		return nil
	}
	return found.refusals(gate)
}

// memberLinks are the addresses that the members have, or the first node is going to have, by link.
func (j *joining) memberLinks(conf *pve.CorosyncConf) map[int][]netip.Addr {
	links := map[int][]netip.Addr{}
	if conf == nil {
		creator, _ := j.wanted.Node(j.created)
		for link, a := range creator.Links {
			links[link] = []netip.Addr{a}
		}
		return links
	}
	for _, n := range conf.Nodes {
		for link, value := range n.Links {
			if a, err := netip.ParseAddr(value); err == nil {
				links[link] = append(links[link], a.Unmap())
			}
		}
	}
	return links
}

// misplacedLink describes a link of a joiner that cannot be the cluster's link of that number; "" if there is none. pvecm does
// not check this. A network that no member is in proves nothing, since links may be routed.
func misplacedLink(s pve.NodeState, own []netip.Addr, members map[int][]netip.Addr) string {
	shares := func(a netip.Addr, link int) bool {
		iface, _ := pve.InterfaceOf(s.Interfaces, a)
		return slices.ContainsFunc(iface.Addrs, func(p netip.Prefix) bool { return p.Addr() == a && slices.ContainsFunc(members[link], p.Contains) })
	}
	for link, a := range own {
		if !a.IsValid() || len(members[link]) == 0 || shares(a, link) {
			continue
		}
		if peer := members[link][0]; peer.Is4() != a.Is4() {
			return fmt.Sprintf("address %s of link %d has a different IP version than a member's address %s", a, link, peer)
		}
		for other := range own {
			if shares(a, other) && !shares(own[other], other) {
				return fmt.Sprintf("%s of link %d is in the network that the cluster uses for link %d", a, link, other)
			}
		}
	}
	return ""
}
