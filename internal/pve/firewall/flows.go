package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

// Host is the network of a node. An address that is not valid is unknown.
type Host struct {
	Name string
	// Address is what the node's name resolves to. Other nodes reach its SSH and API there.
	Address    netip.Addr
	Addresses  []Address
	Interfaces []string
	Links      map[int]netip.Addr
	// Controller is where pxrun's SSH connection comes from, and Login where it arrives.
	Controller netip.Addr
	Login      netip.AddrPort
}

// Address is an address of a node with its prefix length.
type Address struct {
	Prefix    netip.Prefix
	Interface string
}

// Topology is who must reach whom.
type Topology struct {
	Hosts []Host
	// LinkPorts are the UDP ports of the corosync links that do not have the default.
	LinkPorts       map[int]int
	Ceph, Migration []netip.Prefix
	// QDevice has port 0 if there is none.
	QDevice netip.AddrPort
}

// The names of flows.
const (
	ControllerSSH = "controller_ssh"
	ControllerWeb = "controller_web"
	NodeSSH       = "node_ssh"
	NodeAPI       = "node_api"
	Corosync      = "corosync"
	Ceph          = "ceph"
	QDevice       = "qdevice"
	Migration     = "migration"
)

// FlowNames are the names of all flows.
var FlowNames = []string{ControllerSSH, ControllerWeb, NodeSSH, NodeAPI, Corosync, Ceph, QDevice, Migration}

var (
	sshPort        = Ports{22, 22}
	apiPort        = Ports{8006, 8006}
	migrationPorts = Ports{60000, 60050}
	cephPorts      = []Ports{{3300, 3300}, {6789, 6789}, {6800, 7300}}
)

// Flow is a packet that one node must let pass. A connection between two nodes is two flows.
type Flow struct {
	Name, Node string
	Packet
}

func (f Flow) String() string {
	ports := fmt.Sprint(f.Ports.First)
	if f.Ports.Last != f.Ports.First {
		ports += fmt.Sprint(":", f.Ports.Last)
	}
	text := func(a netip.Addr) string {
		if a.IsValid() {
			return a.String()
		}
		return "an unknown address"
	}
	way := map[string]string{In: "into", Out: "out of"}[f.Direction]
	return fmt.Sprintf("%s from %s to %s, %s port %s, %s %s", f.Name, text(f.Source), text(f.Dest), f.Protocol, ports, way, f.Node)
}

// Flows lists what must stay open.
func (t Topology) Flows() (flows []Flow) {
	for _, h := range t.Hosts {
		in := Packet{Direction: In, Protocol: tcp, Source: h.Controller, Dest: h.Login.Addr(), Interface: h.holder(h.Login.Addr())}
		if h.Controller.IsLoopback() || h.holder(h.Controller) != "" {
			in.Interface = "lo"
		}
		login := cmp.Or(int(h.Login.Port()), sshPort.First)
		for i, ports := range []Ports{{login, login}, apiPort} {
			in.Ports = ports
			flows = append(flows, Flow{[]string{ControllerSSH, ControllerWeb}[i], h.Name, in})
		}
		if port := int(t.QDevice.Port()); port != 0 {
			near := h.toward(t.QDevice.Addr())
			flows = append(flows, Flow{QDevice, h.Name, Packet{
				Direction: Out, Protocol: tcp, Source: near.Prefix.Addr(), Dest: t.QDevice.Addr(), Interface: near.Interface, Ports: Ports{port, port},
			}})
		}
		for _, peer := range t.Hosts {
			if peer.Name != h.Name {
				flows = append(flows, t.between(h, peer)...)
			}
		}
	}
	return flows
}

func (t Topology) between(from, to Host) (flows []Flow) {
	add := func(name string, p Packet) {
		p.Direction, p.Interface = Out, from.toward(p.Dest).Interface
		flows = append(flows, Flow{name, from.Name, p})
		p.Direction, p.Interface = In, to.toward(p.Source).Interface
		flows = append(flows, Flow{name, to.Name, p})
	}
	connect := func(name string, fallback, dest netip.Addr, ports ...Ports) {
		for _, r := range ports {
			add(name, Packet{Protocol: tcp, Source: cmp.Or(from.toward(dest).Prefix.Addr(), fallback), Dest: dest, Ports: r})
		}
	}
	connect(NodeSSH, from.Address, to.Address, sshPort)
	connect(NodeAPI, from.Address, to.Address, apiPort)
	for _, link := range slices.Sorted(maps.Keys(to.Links)) {
		port := cmp.Or(t.LinkPorts[link], 5405+link)
		add(Corosync, Packet{Protocol: udp, Source: from.Links[link], Dest: to.Links[link], SourcePort: port, Ports: Ports{port, port}})
	}
	if len(t.Migration) == 0 {
		connect(Migration, from.Address, to.Address, migrationPorts)
	}
	for _, network := range slices.Concat(t.Migration, t.Ceph) {
		for _, source := range from.in(network) {
			for _, dest := range to.in(network) {
				if slices.Contains(t.Migration, network) {
					connect(Migration, source, dest, sshPort, migrationPorts)
				}
				if slices.Contains(t.Ceph, network) {
					connect(Ceph, source, dest, cephPorts...)
				}
			}
		}
	}
	return flows
}

// holder is the interface that has an address.
func (h Host) holder(address netip.Addr) string {
	for _, a := range h.Addresses {
		if a.Prefix.Addr() == address {
			return a.Interface
		}
	}
	return ""
}

// toward is the node's address in the network of another address; the zero value if the way there is a route.
func (h Host) toward(address netip.Addr) (best Address) {
	for _, a := range h.Addresses {
		if a.Prefix.Contains(address) && a.Prefix.Bits() > best.Prefix.Bits() {
			best = a
		}
	}
	return best
}

func (h Host) in(network netip.Prefix) (addresses []netip.Addr) {
	for _, a := range h.Addresses {
		if network.Contains(a.Prefix.Addr()) {
			addresses = append(addresses, a.Prefix.Addr())
		}
	}
	return addresses
}

// Own is the name of the set and of the group that AllowCluster adds.
const Own = "pxrun-cluster"

// AllowCluster returns the file with a first rule that opens the cluster's ports between all addresses of its nodes, and
// further ones. The rules are the same with and without Ceph, a QDevice or further links, so these can be added later.
func (f File) AllowCluster(t Topology, further ...netip.Addr) File {
	const comment = "written by pxrun for allow_cluster"
	addresses := slices.Clone(further)
	for _, h := range t.Hosts {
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
	group := Group{Name: Own, Comment: comment}
	for _, r := range []Rule{
		{Protocol: udp, DPort: links, Comment: "corosync"},
		{Protocol: tcp, DPort: "22,3128,5900:5999,8006,60000:60050", Comment: "SSH, consoles, API, migration"},
		{Protocol: tcp, DPort: "3300,6789,6800:7568", Comment: "Ceph"},
		{Macro: "Ping"},
	} {
		in, out := r, r
		in.Direction, in.Action, in.Source = In, Accept, "+"+Own
		out.Direction, out.Action, out.Dest = Out, Accept, "+"+Own
		group.Rules = append(group.Rules, in, out)
	}
	arbiter := fmt.Sprint(cmp.Or(t.QDevice.Port(), QDevicePort))
	group.Rules = append(group.Rules, Rule{Direction: Out, Action: Accept, Protocol: tcp, DPort: arbiter, Comment: "QDevice"})
	f.Sets, f.Groups = append(slices.Clone(f.Sets), set), append(slices.Clone(f.Groups), group)
	f.Rules = slices.Concat([]Rule{{Direction: Include, Action: Own}}, f.Rules)
	return f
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
