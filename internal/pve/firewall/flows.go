package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// Host is the network of a node. An address that is not valid is unknown.
type Host struct {
	Name string
	// Address is what the node's name resolves to. Other nodes reach its SSH and API there.
	Address    netip.Addr
	Addresses  []Address
	Interfaces []string
	Links      map[int]netip.Addr
	// Login is nil if the controller's flows to this node are not in question.
	Login *Login
}

// Login is pxrun's SSH connection, as the node sees it.
type Login struct {
	From netip.Addr
	To   netip.AddrPort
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
	LinkPorts map[int]int
	// Uses are the settings of Ceph, migration and replication, by the names of their flows.
	Uses map[string]Use
	// QDevice has port 0 if there is none.
	QDevice netip.AddrPort
	// Storages are those of storage.cfg, and shares that a node mounts by itself.
	Storages []config.Section
	// SDN has each version of the configuration that must work.
	SDN []SDN
	// Spreading says that a node without an address in a network of Uses is about to get one.
	Spreading bool
}

// Use is how a service connects the nodes. Without networks it uses the addresses of their names.
type Use struct {
	Networks []netip.Prefix
	Insecure bool
	// Daemons are Ceph's ms_bind_port_min and ms_bind_port_max; 0 for the default.
	Daemons Ports
}

// daemonPorts are the first ports of Ceph's range, as many as the macro Ceph has. A daemon takes the lowest free one.
func (u Use) daemonPorts() Ports {
	first := cmp.Or(u.Daemons.First, cephPorts.First)
	last := first + cephPorts.Last - cephPorts.First
	return Ports{first, min(last, cmp.Or(u.Daemons.Last, last), math.MaxUint16)}
}

// LinkPort is the UDP port of a corosync link.
func (t Topology) LinkPort(link int) int { return cmp.Or(t.LinkPorts[link], 5405+link) }

// The names of flows.
const (
	ControllerSSH = "controller_ssh"
	ControllerWeb = "controller_web"
	NodeSSH       = "node_ssh"
	NodeAPI       = "node_api"
	NodeSPICE     = "node_spice"
	Corosync      = "corosync"
	Ceph          = "ceph"
	QDevice       = "qdevice"
	Migration     = "migration"
	Replication   = "replication"
	VXLAN         = "vxlan"
	BGP           = "bgp"
	BFD           = "bfd"
	OSPF          = "ospf"
	WireGuard     = "wireguard"
)

// FlowNames are the names of all flows, except those of storages.
var FlowNames = []string{
	ControllerSSH, ControllerWeb, NodeSSH, NodeAPI, NodeSPICE, Corosync, Ceph, QDevice, Migration, Replication,
	VXLAN, BGP, BFD, OSPF, WireGuard,
}

var (
	sshPort        = Ports{22, 22}
	apiPort        = Ports{8006, 8006}
	spicePort      = Ports{3128, 3128}
	migrationPorts = Ports{60000, 60050}
	cephPorts      = Ports{6800, 7300}
)

// condition says when a need holds.
type condition int

const (
	always       condition = iota
	ownNetwork             // on the networks of the flow's Use
	whenInsecure           // if the flow has a Use; while that is secure, the ports are spare
)

// needs are the TCP connections from each node to each other. Consoles and shells travel over SSH and the API.
var needs = []struct {
	name  string
	ports Ports
	when  condition
}{
	{NodeSSH, sshPort, always},
	{NodeAPI, apiPort, always},
	{NodeSPICE, spicePort, always},
	{Migration, sshPort, ownNetwork},
	{Migration, migrationPorts, whenInsecure},
	{Replication, sshPort, ownNetwork},
	{Replication, migrationPorts, whenInsecure},
	{Ceph, Ports{3300, 3300}, ownNetwork},
	{Ceph, Ports{6789, 6789}, ownNetwork},
	{Ceph, cephPorts, ownNetwork},
}

// Flow is a packet that one node must let pass. A connection between two nodes is two flows.
type Flow struct {
	Name, Node string
	// With names the other end and the way to it, in terms that outlast the move of an address.
	With string
	Packet
	// Spare is why nothing is lost if the flow is closed.
	Spare string
	// guessed says that one end does not have its address yet.
	guessed bool
}

func (f Flow) String() string {
	service := fmt.Sprintf("%s port %d", f.Protocol, f.Ports.First)
	switch {
	case f.Ports == Ports{}:
		service = "protocol " + f.Protocol
	case f.Ports.Last != f.Ports.First:
		service += fmt.Sprint(":", f.Ports.Last)
	}
	text := func(a netip.Addr) string {
		if a.IsValid() {
			return a.String()
		}
		return "an unknown address"
	}
	way := map[string]string{In: "into", Out: "out of"}[f.Direction]
	return fmt.Sprintf("%s from %s to %s, %s, %s %s", f.Name, text(f.Source), text(f.Dest), service, way, f.Node)
}

// Flows lists what must stay open.
func (t Topology) Flows() (flows []Flow) {
	for _, h := range t.Hosts {
		flows = append(flows, h.fromController()...)
		flows = append(flows, t.storageFlows(h)...)
		if port := int(t.QDevice.Port()); port != 0 {
			flows = append(flows, t.toServer(QDevice, h, t.QDevice.Addr().String(), Ports{port, port})...)
		}
		for _, peer := range t.Hosts {
			if peer.Name != h.Name {
				flows = append(append(flows, t.links(h, peer)...), t.connections(h, peer)...)
			}
		}
	}
	return append(flows, t.sdnFlows()...)
}

func (h Host) fromController() []Flow {
	if h.Login == nil {
		return nil
	}
	to, port := h.Login.To.Addr(), cmp.Or(int(h.Login.To.Port()), sshPort.First)
	ssh := Packet{Direction: In, Protocol: tcp, Source: h.Login.From, Dest: to, Interface: h.holder(to), Ports: Ports{port, port}}
	if h.Login.From.IsLoopback() || h.holder(h.Login.From) != "" {
		ssh.Interface = "lo"
	}
	web := ssh
	web.Ports = apiPort
	return []Flow{{Name: ControllerSSH, Node: h.Name, Packet: ssh}, {Name: ControllerWeb, Node: h.Name, Packet: web}}
}

// ends are the flows of a packet that leaves one node and enters another.
func ends(name, way string, from, to Host, p Packet) (out, in Flow) {
	p.Direction, p.Interface = Out, from.toward(p.Dest).Interface
	out = Flow{Name: name, Node: from.Name, With: to.Name + " " + way, Packet: p}
	p.Direction, p.Interface = In, to.toward(p.Source).Interface
	return out, Flow{Name: name, Node: to.Name, With: from.Name + " " + way, Packet: p}
}

// links are corosync's flows. Both ends send, from and to the same port, so connection tracking takes what comes in
// for the answer to what went out, and accepts it before all rules.
func (t Topology) links(from, to Host) (flows []Flow) {
	for _, link := range slices.Sorted(maps.Keys(to.Links)) {
		port := t.LinkPort(link)
		out, in := ends(Corosync, to.Links[link].String(), from, to, Packet{
			Protocol: udp, Source: from.Links[link], Dest: to.Links[link], SourcePort: port, Ports: Ports{port, port},
		})
		in.Spare = "the link stays up, because the firewall accepts replies to the node's outgoing packets"
		flows = append(flows, out, in)
	}
	return flows
}

func (t Topology) connections(from, to Host) (flows []Flow) {
	for _, need := range needs {
		use, used := t.Uses[need.name]
		if need.ports == cephPorts {
			need.ports = use.daemonPorts()
		}
		connect := func(way string, fallback, dest netip.Addr) {
			source := cmp.Or(from.toward(dest).Prefix.Addr(), fallback)
			out, in := ends(need.name, way, from, to, Packet{Protocol: tcp, Source: source, Dest: dest, Ports: need.ports})
			for _, f := range []Flow{out, in} {
				if need.when == whenInsecure && !use.Insecure {
					f.Spare = `only type = "insecure" uses these ports`
				}
				f.guessed = way != "" && !dest.IsValid()
				flows = append(flows, f)
			}
		}
		if need.when == always || need.when == whenInsecure && used && len(use.Networks) == 0 {
			connect("", from.Address, to.Address)
		}
		for _, network := range use.Networks {
			dests := to.in(network)
			if len(dests) == 0 && t.Spreading {
				dests = []netip.Addr{{}}
			}
			for _, source := range from.in(network) {
				for _, dest := range dests {
					connect(network.String(), source, dest)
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
