package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Own is the name of the set and of the group that AllowCluster adds.
const Own = "pxrun-cluster"

// AllowCluster returns the file with a first rule that opens the cluster's ports between all addresses of its nodes, and
// further ones. The rules are the same with and without Ceph, a QDevice or further links, so these can be added later.
// SDN gets the rules that it needs.
func (f File) AllowCluster(t Topology, further ...netip.Addr) File {
	const comment = "written by pxrun for allow_cluster"
	addresses := slices.Clone(further)
	for _, h := range t.withFabrics() {
		addresses = append(slices.AppendSeq(addresses, maps.Values(h.Links)), h.Address)
		for _, a := range h.Addresses {
			addresses = append(addresses, a.Prefix.Addr())
		}
	}
	set := Set{Name: Own, Comment: comment}
	slices.SortFunc(addresses, netip.Addr.Compare)
	for _, a := range slices.Compact(addresses) {
		if a.IsGlobalUnicast() {
			set.Entries = append(set.Entries, Entry{Value: a.String()})
		}
	}
	links := "5405:5412"
	for _, port := range slices.Compact(slices.Sorted(maps.Values(t.LinkPorts))) {
		links += fmt.Sprint(",", port)
	}
	ceph := "3300,6789,6800:7568"
	if own := t.Uses[Ceph].daemonPorts(); own.First < own.Last && (own.First < 6800 || own.Last > 7568) {
		ceph += fmt.Sprintf(",%d:%d", own.First, own.Last)
	}
	group := Group{Name: Own, Comment: comment}
	for _, r := range []Rule{
		{Protocol: udp, DPort: links, Comment: "corosync"},
		{Protocol: tcp, DPort: "22,3128,5900:5999,8006,60000:60050", Comment: "SSH, consoles, API, migration"},
		{Protocol: tcp, DPort: ceph, Comment: "Ceph"},
		{Macro: "Ping"},
	} {
		in, out := r, r
		in.Direction, in.Action, in.Source = In, Accept, "+"+Own
		out.Direction, out.Action, out.Dest = Out, Accept, "+"+Own
		group.Rules = append(group.Rules, in, out)
	}
	arbiter := fmt.Sprint(cmp.Or(t.QDevice.Port(), QDevicePort))
	group.Rules = append(group.Rules, Rule{Direction: Out, Action: Accept, Protocol: tcp, DPort: arbiter, Comment: "QDevice"})
	group.Rules = append(group.Rules, opening(t.sdnFlows(), addresses)...)
	f.Sets, f.Groups = append(slices.Clone(f.Sets), set), append(slices.Clone(f.Groups), group)
	f.Rules = slices.Concat([]Rule{{Direction: Include, Action: Own}}, f.Rules)
	return f
}

// opening returns rules that accept some flows. own are the addresses of the set Own.
func opening(flows []Flow, own []netip.Addr) (rules []Rule) {
	for _, flow := range flows {
		r := Rule{Direction: flow.Direction, Action: Accept, Protocol: flow.Protocol, Comment: "SDN: " + flow.Name}
		if flow.Ports.First != 0 {
			r.DPort = fmt.Sprint(flow.Ports.First)
		}
		far, field := flow.Source, &r.Source
		if flow.Direction == Out {
			far, field = flow.Dest, &r.Dest
		}
		switch {
		case !far.IsValid() || far == linkLocal: // a group cannot name an interface, and guests have link-local addresses too
			continue
		case slices.Contains(own, far):
			*field = "+" + Own
		default:
			*field = far.String()
		}
		rules = lists.AppendNew(rules, r)
	}
	slices.SortFunc(rules, func(a, b Rule) int { return cmp.Compare(a.Comment+a.String(), b.Comment+b.String()) })
	return rules
}

// QDevicePort is the default port of corosync-qnetd.
const QDevicePort = 5403

// WithoutOwn returns the file without what AllowCluster adds, the addresses of that set, and whether its rule came first.
func (f File) WithoutOwn() (rest File, addresses []netip.Addr, first bool) {
	first = len(f.Rules) > 0 && f.Rules[0] == Rule{Direction: Include, Action: Own}
	if first {
		f.Rules = f.Rules[1:]
	}
	f.Groups = slices.DeleteFunc(slices.Clone(f.Groups), func(g Group) bool { return g.Name == Own })
	if i := slices.IndexFunc(f.Sets, func(s Set) bool { return s.Name == Own }); i >= 0 {
		for _, e := range f.Sets[i].Entries {
			if a, err := netip.ParseAddr(e.Value); err == nil {
				addresses = append(addresses, a)
			}
		}
		f.Sets = slices.Delete(slices.Clone(f.Sets), i, i+1)
	}
	return f, addresses, first
}
