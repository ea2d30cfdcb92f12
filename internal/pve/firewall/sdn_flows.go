package firewall

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// The ports of SDN.
const (
	vxlanPort       = 4789
	bgpPort         = 179
	bfdPort         = 3784
	multihopBFDPort = 4784
)

var (
	allOSPFRouters = netip.MustParseAddr("224.0.0.5")
	// linkLocal stands for any address in fe80::/10.
	linkLocal = netip.MustParseAddr("fe80::")
)

// sdnNeeds adds a node's flows for an object of SDN, by its kind and type (pve-network 1.3, and the fabrics of Proxmox
// VE 9.2). The other types need nothing: IS-IS and OpenFabric do not use IP.
var sdnNeeds = map[string]func(n *sdnNode, id string, values map[string]string){
	"zones/vxlan":       (*sdnNode).vxlanZone,
	"zones/evpn":        (*sdnNode).evpnZone,
	"controllers/evpn":  (*sdnNode).controller,
	"controllers/bgp":   (*sdnNode).controller,
	"fabrics/ospf":      (*sdnNode).ospfFabric,
	"fabrics/bgp":       (*sdnNode).bgpFabric,
	"fabrics/wireguard": (*sdnNode).wireGuardFabric,
}

// sdnNode collects the flows of one node.
type sdnNode struct {
	Host
	sdn   SDN
	hosts []Host
	flows []Flow
}

func (t Topology) sdnFlows() (flows []Flow) {
	hosts, seen := t.withFabrics(), map[Flow]bool{}
	for _, sdn := range t.SDN {
		for _, h := range hosts {
			n := sdnNode{Host: h, sdn: sdn, hosts: hosts}
			for _, key := range sdn.below("") {
				kind, id, _ := strings.Cut(key, "/")
				values := sdn[key]
				need := sdnNeeds[kind+"/"+cmp.Or(values["protocol"], strings.TrimSuffix(values["type"], "_fabric"))]
				only := config.SplitList(values["nodes"] + " " + values["node"])
				if need != nil && (len(only) == 0 || slices.Contains(only, h.Name)) {
					need(&n, id, values)
				}
			}
			for _, flow := range n.flows {
				if !seen[flow] {
					flows, seen[flow] = append(flows, flow), true
				}
			}
		}
	}
	return flows
}

// withFabrics gives the hosts the addresses that they have once the fabrics are applied.
func (t Topology) withFabrics() []Host {
	hosts := slices.Clone(t.Hosts)
	for _, sdn := range t.SDN {
		for _, id := range sdn.below("fabrics/") {
			fabric, node, _ := strings.Cut(id, "_")
			at := slices.IndexFunc(hosts, func(h Host) bool { return h.Name == node })
			if at < 0 {
				continue
			}
			values := sdn["fabrics/"+id]
			more := []Address{{prefix(values["ip"]), "dummy_" + fabric}, {prefix(values["ip6"]), "dummy_" + fabric}}
			for _, i := range fabricInterfaces(values) {
				more = append(more, Address{prefix(i["ip"]), i["name"]}, Address{prefix(i["ip6"]), i["name"]})
			}
			more = slices.DeleteFunc(more, func(a Address) bool { return !a.Prefix.IsValid() })
			hosts[at].Addresses = slices.Concat(hosts[at].Addresses, more)
		}
	}
	return hosts
}

// prefix is not valid for what is no address or network.
func prefix(text string) netip.Prefix {
	p, _ := parseNetwork(text)
	return p
}

func fabricInterfaces(node map[string]string) (list []map[string]string) {
	for line := range strings.Lines(node["interfaces"]) {
		list = append(list, config.ParseProperties(strings.TrimSpace(line), "name"))
	}
	return list
}

// fabric returns the node's own entry in a fabric, and those of the others if it has one.
func (n *sdnNode) fabric(id string) (own map[string]string, others []map[string]string) {
	start := "fabrics/" + id + "_"
	own = n.sdn[start+n.Name]
	for _, node := range n.sdn.below(start) {
		if own != nil && node != n.Name {
			others = append(others, n.sdn[start+node])
		}
	}
	return own, others
}

// exchange adds the two flows of packets that both ends send to the other's port.
func (n *sdnNode) exchange(name, protocol string, own, far netip.AddrPort, via string) {
	via = cmp.Or(via, n.toward(far.Addr()).Interface)
	add := func(direction string, from netip.Addr, to netip.AddrPort) {
		n.flows = append(n.flows, Flow{Name: name, Node: n.Name, With: far.String(), Packet: Packet{
			Direction: direction, Interface: via, Protocol: protocol, Source: from, Dest: to.Addr(),
			Ports: Ports{int(to.Port()), int(to.Port())},
		}})
	}
	add(Out, own.Addr(), far)
	add(In, far.Addr(), own)
}

// talk is exchange with each of some peers on one port.
func (n *sdnNode) talk(name, protocol string, port uint16, own netip.Addr, via string, peers ...netip.Addr) {
	for _, peer := range peers {
		if n.holder(peer) == "" {
			n.exchange(name, protocol, netip.AddrPortFrom(own, port), netip.AddrPortFrom(peer, port), via)
		}
	}
}

// peers are those that a zone or controller lists, or the nodes of its fabric.
func (s SDN) peers(values map[string]string) (peers []netip.Addr) {
	words := config.SplitList(values["peers"])
	for _, node := range s.below("fabrics/" + values["fabric"] + "_") {
		words = append(words, s["fabrics/"+values["fabric"]+"_"+node]["ip"])
	}
	for _, word := range words {
		if p := prefix(word); p.IsValid() {
			peers = append(peers, p.Addr())
		}
	}
	return peers
}

// facing is the address from which a node talks to some peers: its own among them, or else that of the way there.
func (h Host) facing(peers []netip.Addr) netip.Addr {
	var near netip.Addr
	for _, peer := range peers {
		if h.holder(peer) != "" {
			return peer
		}
		near = cmp.Or(near, h.toward(peer).Prefix.Addr())
	}
	return cmp.Or(near, h.Address)
}

// vtep is a node's address in an EVPN. A BGP or IS-IS controller of the node may name its interface.
func (s SDN) vtep(h Host, peers []netip.Addr) netip.Addr {
	for _, id := range s.below("controllers/") {
		for _, a := range h.Addresses {
			if c := s["controllers/"+id]; c["node"] == h.Name && c["loopback"] == a.Interface {
				return a.Prefix.Addr()
			}
		}
	}
	return h.facing(peers)
}

// port is 0 for what is no port.
func port(text string) uint16 { return uint16(number(text) & 0xffff) }

func (n *sdnNode) vxlanZone(_ string, zone map[string]string) {
	peers := n.sdn.peers(zone)
	n.talk(VXLAN, udp, cmp.Or(port(zone["vxlan-port"]), vxlanPort), n.facing(peers), "", peers...)
}

// evpnZone has tunnels between all nodes, also if the controller's peers are only route reflectors.
func (n *sdnNode) evpnZone(_ string, zone map[string]string) {
	peers := n.sdn.peers(n.sdn["controllers/"+zone["controller"]])
	far, only := slices.Clone(peers), config.SplitList(zone["nodes"])
	for _, h := range n.hosts {
		if len(only) == 0 || slices.Contains(only, h.Name) {
			far = append(far, n.sdn.vtep(h, peers))
		}
	}
	n.talk(VXLAN, udp, cmp.Or(port(zone["vxlan-port"]), vxlanPort), n.sdn.vtep(n.Host, peers), "", far...)
}

func (n *sdnNode) controller(_ string, c map[string]string) {
	peers := n.sdn.peers(c)
	for _, peer := range peers {
		own, bfd := n.sdn.vtep(n.Host, peers), uint16(multihopBFDPort)
		if near := n.toward(peer).Prefix; near.Contains(own) || near.IsValid() && c["type"] == "bgp" {
			own, bfd = near.Addr(), bfdPort
		}
		n.talk(BGP, tcp, bgpPort, own, "", peer)
		n.talk(BFD, udp, bfd, own, "", peer)
	}
}

// ospfFabric has hellos to a multicast group, and exchanges with each neighbour. An interface without an address
// borrows that of its node.
func (n *sdnNode) ospfFabric(id string, _ map[string]string) {
	own, others := n.fabric(id)
	start := len(n.flows)
	for _, i := range fabricInterfaces(own) {
		here := prefix(cmp.Or(i["ip"], own["ip"]))
		for _, other := range others {
			for _, j := range fabricInterfaces(other) {
				if there := prefix(cmp.Or(j["ip"], other["ip"])).Addr(); here.Contains(there) || i["ip"]+j["ip"] == "" {
					n.talk(OSPF, "ospf", 0, here.Addr(), i["name"], there)
				}
			}
		}
	}
	for _, hello := range n.flows[start:] {
		hello.Dest = allOSPFRouters
		n.flows = append(n.flows, hello)
	}
}

// bgpFabric peers over the link-local addresses of its interfaces.
func (n *sdnNode) bgpFabric(id string, fabric map[string]string) {
	own, _ := n.fabric(id)
	for _, i := range fabricInterfaces(own) {
		n.talk(BGP, tcp, bgpPort, linkLocal, i["name"], linkLocal)
		if fabric["bfd"] == "1" || fabric["bfd"] == "true" {
			n.talk(BFD, udp, bfdPort, linkLocal, i["name"], linkLocal)
		}
	}
}

// wireGuardFabric connects the node's interfaces with their peers. An endpoint that is a name is unknown.
func (n *sdnNode) wireGuardFabric(id string, _ map[string]string) {
	listening := func(node map[string]string, name string) uint16 {
		for _, i := range fabricInterfaces(node) {
			if i["name"] == name {
				return port(i["listen_port"])
			}
		}
		return 0
	}
	own, _ := n.fabric(id)
	for line := range strings.Lines(own["peers"]) {
		peer := config.ParseProperties(strings.TrimSpace(line), "type")
		other := n.sdn["fabrics/"+id+"_"+peer["node"]]
		endpoint := cmp.Or(peer["endpoint"], other["endpoint"])
		far, err := netip.ParseAddrPort(endpoint) // that of an external peer has a port
		if err != nil {
			named := port(endpoint[strings.LastIndex(endpoint, ":")+1:])
			far = netip.AddrPortFrom(prefix(endpoint).Addr(), cmp.Or(listening(other, peer["node_iface"]), named))
		}
		here := cmp.Or(prefix(own["endpoint"]).Addr(), n.facing([]netip.Addr{far.Addr()}))
		n.exchange(WireGuard, udp, netip.AddrPortFrom(here, listening(own, peer["iface"])), far, "")
	}
}
