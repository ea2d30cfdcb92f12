package firewall_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/stretchr/testify/require"
)

// pair has two nodes with management on vmbr0, a second link, and Ceph and migration on a third network.
func pair() firewall.Topology {
	storage := []netip.Prefix{netip.MustParsePrefix("10.0.3.0/24")}
	t := firewall.Topology{
		Uses:    map[string]firewall.Use{firewall.Ceph: {Networks: storage}, firewall.Migration: {Networks: storage, Insecure: true}},
		QDevice: netip.MustParseAddrPort("192.0.2.9:5403"),
	}
	for i := 1; i <= 2; i++ {
		h := firewall.Host{Name: fmt.Sprint("pve", i), Interfaces: []string{"vmbr0", "eno2", "eno3"}}
		for n, network := range []string{"192.0.2.", "10.0.2.", "10.0.3."} {
			h.Addresses = append(h.Addresses, firewall.Address{netip.MustParsePrefix(fmt.Sprint(network, i, "/24")), h.Interfaces[n]})
		}
		h.Address = h.Addresses[0].Prefix.Addr()
		h.Login = &firewall.Login{netip.MustParseAddr("192.0.2.200"), netip.AddrPortFrom(h.Address, 22)}
		h.Links = map[int]netip.Addr{0: h.Address, 1: h.Addresses[1].Prefix.Addr()}
		t.Hosts = append(t.Hosts, h)
	}
	return t
}

// under is a topology with the firewall on, and the same file on each node.
func under(t firewall.Topology, cluster, node string, allow bool) firewall.State {
	s := firewall.State{Topology: t, Cluster: firewall.Parse(firewall.Cluster, "[OPTIONS]\nenable: 1\n"+cluster), Nodes: map[string]firewall.File{}}
	if allow {
		s.Cluster = s.Cluster.AllowCluster(t).Normal()
	}
	for _, h := range t.Hosts {
		s.Nodes[h.Name] = firewall.Parse(firewall.Node, node)
	}
	return s
}

// lost names the flows that a change closes. A ? marks what cannot be decided, a ~ what is spare.
func lost(before, after firewall.State) string {
	var names []string
	for _, l := range firewall.Losses(before, after) {
		if !l.Old {
			names = append(names, l.Flow.Name+map[bool]string{false: "?"}[l.Verdict.Certain]+map[bool]string{true: "~"}[l.Flow.Spare != ""])
		}
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), " ")
}

func TestWhichFlowsAreClosed(t *testing.T) {
	for _, c := range []struct {
		cluster, node string
		allow         bool
		closed        string
	}{
		{closed: "ceph migration"},
		{node: "[OPTIONS]\nenable: 0"},
		{cluster: "policy_in: ACCEPT"},
		{allow: true},
		{allow: true, cluster: "policy_out: DROP\n[RULES]\nOUT REJECT"},
		{cluster: "policy_in: ACCEPT\npolicy_out: DROP", closed: "ceph corosync migration qdevice"},
		{allow: true, cluster: "[RULES]\nIN SSH(DROP)", closed: "controller_ssh"},
		{allow: true, cluster: "[RULES]\n|IN SSH(DROP)\nIN SMB(DROP)\nIN DROP -source fd00::/8\nIN DROP -i eno3"},
		{allow: true, node: "[RULES]\nIN SSH(DROP)", closed: "controller_ssh migration node_ssh"},
		{allow: true, node: "[RULES]\nIN SPICEproxy(DROP)", closed: "node_spice"},
		{allow: true, node: "[RULES]\nOUT DROP -p 17 -sport 5406", closed: "corosync"},
		{allow: true, node: "[RULES]\nIN DROP -p udp -dport 5405:5412", closed: "corosync~"},
		{allow: true, node: "[RULES]\nIN DROP -p tcp -dport 7000", closed: "ceph"},
		{allow: true, node: "[RULES]\nOUT DROP -i enp1s0 -p udp", closed: "corosync?"},
		{allow: true, node: "[OPTIONS]\ntcpflags: 1\nprotection_synflood: 1"},
		{allow: true, cluster: "[IPSET blacklist]\n10.0.0.0/8", closed: "ceph corosync~ migration"},
		{allow: true, cluster: "[IPSET blacklist]\n10.0.0.0/8\n!10.0.2.0/23"},
		{cluster: "policy_in: ACCEPT\n[IPSET blacklist]\n192.0.2.200", closed: "controller_ssh controller_web"},
		{allow: true, cluster: "[RULES]\nIN SSH(DROP) -source +sdn/vnet-all", closed: "controller_ssh?"},
		{allow: true, cluster: "[RULES]\nIN ACCEPT -p tcp -sport 40000:50000\nIN SSH(DROP)", closed: "controller_ssh?"},
		{allow: true, cluster: "[IPSET management]\n!192.0.2.128/25", closed: "controller_ssh controller_web"},
		{allow: true, cluster: "[IPSET management]\n!192.0.2.128/25\n192.0.2.200"},
		{allow: true, cluster: "[ALIASES]\nlocal_network 10.0.2.0/24", closed: "controller_ssh controller_web"},
		{allow: true, cluster: "[RULES]\nGROUP no -i vmbr0\n[group no]\nIN PMG(REJECT) -source 192.0.2.100-192.0.2.200", closed: "controller_web"},
		{cluster: "[RULES]\nIN Ceph(ACCEPT) -i eno3\nIN SSH(ACCEPT)\nIN ACCEPT -p tcp -dport 60000:60049", closed: "migration"},
	} {
		after := under(pair(), c.cluster, c.node, c.allow)
		require.Empty(t, after.Cluster.Check(nil))
		require.Equal(t, c.closed, lost(firewall.State{Topology: pair()}, after), "%+v", c)
	}
}

func TestMigrationAndReplicationFollowTheirSettings(t *testing.T) {
	third := []netip.Prefix{netip.MustParsePrefix("10.0.3.0/24")}
	for _, c := range []struct {
		name          string
		use           firewall.Use
		rules, closed string
	}{
		{firewall.Replication, firewall.Use{Networks: third}, "", "replication"},
		{firewall.Replication, firewall.Use{Networks: third}, "IN SSH(ACCEPT)", ""},
		{firewall.Replication, firewall.Use{Networks: third, Insecure: true}, "IN SSH(ACCEPT)", "replication"},
		{firewall.Migration, firewall.Use{}, "IN DROP -p tcp -dport 60010", "migration~"},
		{firewall.Migration, firewall.Use{Insecure: true}, "IN DROP -p tcp -dport 60010", "migration"},
	} {
		topology := firewall.Topology{Hosts: pair().Hosts, Uses: map[string]firewall.Use{c.name: c.use}}
		require.Equal(t, c.closed, lost(firewall.State{}, under(topology, "[RULES]\n"+c.rules, "", false)), "%+v", c)
	}
}

func TestWhatSDNNeeds(t *testing.T) {
	const (
		evpn = "evpn: c\n\tpeers 10.0.3.1,10.0.3.2\n"
		ospf = "ospf_fabric: f\n\tarea 0\n\nospf_node: f_pve1\n\tip 172.20.0.1\n\tinterfaces name=eno8\n\tinterfaces name=eno9\n\n" +
			"ospf_node: f_pve2\n\tip 172.20.0.2\n\tinterfaces name=eno9\n"
		wireGuard = "wireguard_fabric: w\n\nwireguard_node: w_far\n\tendpoint 203.0.113.7:51999\n\nwireguard_node: w_pve1\n" +
			"\tendpoint 192.0.2.1\n\tinterfaces name=wg0,listen_port=51820\n\tpeers type=external,node=far,iface=wg0\n"
		unnumbered = "bgp_fabric: b\n\tbfd 1\n\nbgp_node: b_pve1\n\tinterfaces name=eno9\n"
	)
	for _, c := range []struct{ zones, controllers, fabrics, closed, opens, almost string }{
		{zones: "vlan: z\n\tbridge vmbr0\n", controllers: "isis: i\n\tnode pve1\n", fabrics: "openfabric_fabric: o\n"},
		{zones: "vxlan: z\n\tnodes pve9\n\tpeers 10.0.3.1 10.0.3.2\n"},
		{
			zones: "vxlan: z\n\tpeers 10.0.3.1 10.0.3.2 203.0.113.7\n\tvxlan-port 8472\n", closed: "vxlan",
			opens: "IN ACCEPT -p udp -dport 8472", almost: "IN ACCEPT -p udp -dport 8472 -source 10.0.3.0/24\nIN ACCEPT -p udp -dport 4789",
		},
		{
			zones: "evpn: z\n\tcontroller c\n", controllers: evpn, closed: "bfd bgp vxlan",
			opens: "IN BGP(ACCEPT) -i eno3\nIN ACCEPT -p udp -dport 3784,4789", almost: "IN BGP(ACCEPT)\nIN ACCEPT -p udp -dport 4784,4789",
		},
		{
			zones: "evpn: z\n\tcontroller c\n", controllers: "evpn: c\n\tpeers 10.0.3.250\n", closed: "bfd bgp vxlan",
			opens: "IN ACCEPT -source 10.0.3.0/24", almost: "IN ACCEPT -source 10.0.3.250",
		},
		{
			controllers: "bgp: b\n\tnode pve2\n\tpeers 203.0.113.7\n", closed: "bfd bgp",
			opens: "IN BGP(ACCEPT) -dest 192.0.2.2\nIN ACCEPT -p udp -dport 4784", almost: "IN ACCEPT -dest 192.0.2.1",
		},
		{
			zones: "vxlan: z\n\tfabric f\n", fabrics: ospf, closed: "ospf vxlan",
			opens: "IN OSPF(ACCEPT)\nIN ACCEPT -dest 172.20.0.0/24", almost: "IN ACCEPT -dest 172.20.0.0/24",
		},
		{fabrics: wireGuard, closed: "wireguard", opens: "IN ACCEPT -p udp -dport 51820", almost: "IN ACCEPT -p udp -dport 51999"},
		{fabrics: unnumbered, closed: "bfd bgp", opens: "IN ACCEPT -i eno9 -source fe80::/10", almost: "IN ACCEPT -i eno2"},
	} {
		sdn := firewall.SDN{}
		sdn.ReadSections("zones", c.zones)
		sdn.ReadSections("controllers", c.controllers)
		sdn.ReadSections("fabrics", c.fabrics)
		topology := firewall.Topology{Hosts: pair().Hosts, SDN: []firewall.SDN{sdn}}
		closedBy := func(cluster string, allow bool) string {
			return lost(firewall.State{}, under(topology, cluster, "", allow))
		}
		require.Equal(t, c.closed, closedBy("", false), "%+v", c)
		require.Empty(t, closedBy("[RULES]\n"+c.opens, false), "%+v", c)
		require.Equal(t, c.closed == "", closedBy("[RULES]\n"+c.almost, false) == "", "%+v", c)
		require.Equal(t, c.fabrics != unnumbered, closedBy("policy_out: DROP", true) == "", "allow_cluster: %+v", c)
		require.Empty(t, under(topology, "", "", true).Cluster.Check(nil))
	}
}

func TestTheRunningSDNReadsLikeItsFiles(t *testing.T) {
	running, err := firewall.ParseRunningSDN(`{"version":3,"zones":{"ids":{"z":{"type":"vxlan","vxlan-port":8472,"nodes":{"b":1,"a":1}}}},
		"fabrics":{"ids":{"f_a":{"type":"ospf_node","interfaces":["name=x","name=y,ip=10.0.0.1/31"]}}}}`)
	require.NoError(t, err)
	files := firewall.SDN{}
	files.ReadSections("zones", "vxlan: z\n\tvxlan-port 8472\n\tnodes a,b\n")
	files.ReadSections("fabrics", "ospf_node: f_a\n\tinterfaces name=x\n\tinterfaces name=y,ip=10.0.0.1/31\n")
	require.Equal(t, files, running)
	_, err = firewall.ParseRunningSDN(`{"zones":`)
	require.Error(t, err)
}

func TestAMoveIsJudgedByWhatItCloses(t *testing.T) {
	const both = "[IPSET management]\n192.0.2.0/24\n"
	for _, c := range []struct {
		at                int
		to, rules, closed string
	}{
		{2, "10.0.3.21/24", "", ""}, // closed before
		{2, "10.0.3.21/24", "[RULES]\nIN ACCEPT -source 10.0.3.0/28", "ceph migration"},
		{2, "10.0.3.21/24", "[RULES]\nIN ACCEPT -source 10.0.3.0/24", ""},
		{2, "10.0.3.255/16", "policy_in: ACCEPT", "ceph migration"}, // the broadcast address of the other node
		{0, "192.0.2.1/25", "", "controller_ssh controller_web"},
		{0, "192.0.2.1/25", both, ""},
	} {
		moved := pair()
		moved.Hosts[0].Addresses[c.at].Prefix = netip.MustParsePrefix(c.to)
		require.Equal(t, c.closed, lost(under(pair(), c.rules, "", false), under(moved, c.rules, "", false)), "%+v", c)
	}
	narrow := pair()
	narrow.Hosts[0].Addresses[0].Prefix = netip.MustParsePrefix("192.0.2.1/25")
	losses := firewall.Losses(under(narrow, "", "", true), under(pair(), "", "", true))
	require.Contains(t, losses[0].String(), "treats 192.0.2.0/25 as the local network until it restarts")
}

func TestAllowClusterDependsOnlyOnTheNodesAndSDN(t *testing.T) {
	bare := firewall.Topology{Hosts: pair().Hosts}
	bare.Hosts[0].Login = nil
	require.Equal(t, firewall.File{}.AllowCluster(pair()), firewall.File{}.AllowCluster(bare))
}

// The verdicts are those of iptables-restore 1.8.9 (legacy).
func TestWhatIptablesRefuses(t *testing.T) {
	addresses := func(n int) string { return "IN ACCEPT -source 10.0.0.1" + strings.Repeat(",10.0.0.10", n) }
	for text, refused := range map[string]bool{
		"IN ACCEPT -p udplite -dport 80": true, "IN ACCEPT -p 136 -sport 80:90": true, "IN ACCEPT -p udplite -dport 80,81": false,
		"|IN ACCEPT -p udplite -dport 80": false, "IN ACCEPT -p dccp -dport 80": false,
		"IN ACCEPT -p tcp -dport 80:80,81": true, "IN ACCEPT -p tcp -dport 80:80": false,
		"IN ACCEPT -p tcp -dport 080": true, "IN ACCEPT -p tcp -dport 0:80": false,
		"IN ACCEPT -p tcp -dport ntp": true, "IN ACCEPT -p udp -dport ssh,53": true, "IN ACCEPT -p sctp -dport ssh": true,
		"IN ACCEPT -p udp -dport ssh": false, "IN ACCEPT -p udp -dport ntp,domain": false,
		"IN ACCEPT -i abcdefghijklmnop": true, "IN ACCEPT -i abcdefghijklmno": false,
		addresses(102): true, addresses(101): false,
		"[OPTIONS]\nlog_ratelimit: 1,rate=1/day": true, "[OPTIONS]\nlog_ratelimit: 1,rate=1/hour,burst=200": false,
		"[OPTIONS]\nlog_ratelimit: 1,rate=10001/second": true, "[OPTIONS]\nlog_ratelimit: 1,burst=10001": true,
		"[ALIASES]\nlocal_network 0.0.0.0/0": true,
	} {
		faults := firewall.Parse(firewall.Cluster, "[RULES]\n"+text).Check(nil)
		require.Equal(t, refused, len(faults) > 0, text)
		require.Equal(t, refused, slices.ContainsFunc(faults, func(f firewall.Fault) bool { return errors.Is(f.Err, firewall.ErrUnloadable) }), text)
	}
	require.NotEmpty(t, firewall.Parse(firewall.Guest, "[OPTIONS]\nips_queues: 1:1").Check(nil))
	require.NotEmpty(t, firewall.Parse(firewall.Node, "[OPTIONS]\nprotection_synflood_burst: 2000000").Check(nil))
}
