package firewall

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// rewritten is as pve-firewall 6.0.4 writes a file.
const rewritten = `[OPTIONS]

policy_in: DROP
log_ratelimit: rate=2/second,enable=1,burst=5
enable: 1

[ALIASES]

Office 10.77.5.7/24 # hq
one 10.77.6.1

[IPSET admins] # people

10.77.7.1
!10.77.8.0/24
dc/one
office

[RULES]

IN ACCEPT -source dc/office -p tcp -dport 8006 -log nolog
GROUP web -i vmbr0
|IN ACCEPT -p tcp -dport domain
IN SSH(ACCEPT) -source 10.77.1.0/24 # second ü

[group web] # web servers

IN HTTPS(ACCEPT) -source +dc/admins

`

func TestFilesOfOneMeaningHaveOneSpelling(t *testing.T) {
	const byHand = `# a note
[options]
enable:1
log_ratelimit: 1,burst=5,rate=2/second
[aliases]
one 10.77.6.1/32
office 10.77.5.0/24   #hq
[ipset Admins] #people
Office
one
! 10.77.8.9/24
10.77.7.1/32
[group WEB] # web servers
in https(ACCEPT) --source +admins
[rules]
IN ACCEPT -dport 8006 --proto tcp -source OFFICE
GROUP web -i vmbr0
|IN ACCEPT -p tcp -dport domain
IN SSH(ACCEPT) -source 10.77.1.0/24 #second ü`
	f := Parse(Cluster, rewritten)
	require.Empty(t, f.Skipped)
	require.Empty(t, f.Check(nil))
	require.Equal(t, f.Normal().String(), Parse(Cluster, byHand).Normal().String())
	for _, edit := range [][2]string{
		{"|IN", "IN"}, {"!10", "10"}, {"DROP", "REJECT"}, {"+dc/admins", "+dc/Admins"}, {"10.77.1.0/24", "10.77.1.1/24"},
		{"[RULES]\n", "[RULES]\nIN ACCEPT -bogus 1\n"}, {"[OPTIONS]", "[IPSET admins]\none\n[OPTIONS]"},
	} {
		other := Parse(Cluster, strings.Replace(rewritten, edit[0], edit[1], 1))
		require.NotEqual(t, f.Normal().String(), other.Normal().String(), edit)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(rewritten)
	f.Fuzz(func(t *testing.T, text string) {
		file := Parse(Cluster, text).Normal()
		NewFilter(file, File{Scope: Node}, Host{}, nil).Decide(Packet{Direction: In, Protocol: tcp, Ports: migrationPorts})
		if len(file.Skipped)+len(file.Check(nil)) == 0 {
			require.Equal(t, file.String(), Parse(Cluster, file.String()).Normal().String())
		}
	})
}

func TestCheckFindsWhatProxmoxSkips(t *testing.T) {
	cluster := Parse(Cluster, rewritten)
	for line, want := range map[string]string{
		"IN SHS(ACCEPT)":                                          `macro: there is no macro "SHS"`,
		"IN SSH(ACCEPT) -dport 2222":                              "macro: a macro sets the protocol",
		"IN ACCEPT -dport 80":                                     "ports: ports need a protocol",
		"IN ACCEPT -p tcp -dport 90:80":                           `ports: "90:80" is not a port`,
		"IN ACCEPT -p udp -sport 1:2,3:4,5:6,7:8,1:2,3:4,5:6,7:8": "source_ports: a rule takes at most 15",
		"IN ACCEPT -p tpc":                                        "protocol: there is no protocol",
		"IN ACCEPT -p icmp -icmp-type packet-too-big":             "icmp_type: there is no ICMP type",
		"IN ACCEPT -source ofice":                                 `source: there is no alias "ofice": did you mean "office"?`,
		"IN ACCEPT -source guest/office":                          "source: there is no alias",
		"IN ACCEPT -source +management":                           "source: there is no IP set",
		"IN ACCEPT -source office,one":                            "must stand alone",
		"IN ACCEPT -source 10.0.0.5/24":                           "write 10.0.0.0/24 or 10.0.0.5",
		"IN ACCEPT -source office -dest fd00::1":                  "dest: a rule cannot mix",
		"IN ACCEPT -i vmbr0":                                      "not a guest's NIC",
		"FORWARD ACCEPT":                                          "direction: a guest has no rules",
		"GROUP nosuch":                                            "group: there is no group",
		"GROUP web -p tcp":                                        "takes only interface",
		"[IPSET all]\n0.0.0.0/0":                                  "entries: an IP set cannot hold all",
		"[IPSET two]\n10.0.0.1\n!10.0.0.1/32":                     "twice",
	} {
		faults := Parse(Guest, "[RULES]\n"+line).Check(&cluster)
		require.Len(t, faults, 1, line)
		require.Contains(t, fmt.Sprint(faults[0].At, ": ", faults[0].Err), want)
	}
}

// pair has two nodes with management on vmbr0, a second link, and Ceph and migration on a third network.
func pair() Topology {
	storage := []netip.Prefix{netip.MustParsePrefix("10.0.3.0/24")}
	t := Topology{Ceph: storage, Migration: storage, QDevice: netip.MustParseAddrPort("192.0.2.9:5403")}
	for i := 1; i <= 2; i++ {
		h := Host{Name: fmt.Sprint("pve", i), Controller: netip.MustParseAddr("192.0.2.200"), Interfaces: []string{"vmbr0", "eno2", "eno3"}}
		for n, network := range []string{"192.0.2.", "10.0.2.", "10.0.3."} {
			h.Addresses = append(h.Addresses, Address{netip.MustParsePrefix(fmt.Sprint(network, i, "/24")), h.Interfaces[n]})
		}
		h.Address = h.Addresses[0].Prefix.Addr()
		h.Login, h.Links = netip.AddrPortFrom(h.Address, 22), map[int]netip.Addr{0: h.Address, 1: h.Addresses[1].Prefix.Addr()}
		t.Hosts = append(t.Hosts, h)
	}
	return t
}

func TestWhichFlowsAreClosed(t *testing.T) {
	for _, c := range []struct {
		cluster, node string
		allow         bool
		closed        string // a ? marks what cannot be decided
	}{
		{closed: "ceph corosync migration"},
		{node: "[OPTIONS]\nenable: 0"},
		{cluster: "policy_in: ACCEPT"},
		{allow: true},
		{allow: true, cluster: "policy_out: DROP\n[RULES]\nOUT REJECT"},
		{cluster: "policy_in: ACCEPT\npolicy_out: DROP", closed: "ceph corosync migration qdevice"},
		{allow: true, cluster: "[RULES]\nIN SSH(DROP)", closed: "controller_ssh"},
		{allow: true, cluster: "[RULES]\n|IN SSH(DROP)\nIN SMB(DROP)\nIN DROP -source fd00::/8\nIN DROP -i eno3"},
		{allow: true, node: "[RULES]\nIN SSH(DROP)", closed: "controller_ssh migration node_ssh"},
		{allow: true, node: "[RULES]\nOUT DROP -p 17 -sport 5406", closed: "corosync"},
		{allow: true, node: "[RULES]\nIN DROP -p tcp -dport 7000", closed: "ceph"},
		{allow: true, node: "[RULES]\nIN DROP -i enp1s0 -p udp", closed: "corosync?"},
		{allow: true, cluster: "[RULES]\nIN SSH(DROP) -source +sdn/vnet-all", closed: "controller_ssh?"},
		{allow: true, cluster: "[RULES]\nIN ACCEPT -p tcp -sport 40000:50000\nIN SSH(DROP)", closed: "controller_ssh?"},
		{allow: true, cluster: "[IPSET management]\n!192.0.2.128/25", closed: "controller_ssh controller_web"},
		{allow: true, cluster: "[IPSET management]\n!192.0.2.128/25\n192.0.2.200"},
		{allow: true, cluster: "[ALIASES]\nlocal_network 10.0.2.0/24", closed: "controller_ssh controller_web"},
		{allow: true, cluster: "[RULES]\nGROUP no -i vmbr0\n[group no]\nIN PMG(REJECT) -source 192.0.2.100-192.0.2.200", closed: "controller_web"},
		{cluster: "[RULES]\nIN Ceph(ACCEPT) -i eno3\nIN ACCEPT -i eno2\nIN SSH(ACCEPT)\nIN ACCEPT -p tcp -dport 60000:60049", closed: "migration"},
	} {
		topology, cluster := pair(), Parse(Cluster, "[OPTIONS]\nenable: 1\n"+c.cluster)
		if c.allow {
			cluster = cluster.AllowCluster(topology).Normal()
		}
		require.Empty(t, cluster.Check(nil))
		var closed []string
		for _, flow := range topology.Flows() {
			host := topology.Hosts[slices.IndexFunc(topology.Hosts, func(h Host) bool { return h.Name == flow.Node })]
			if v := NewFilter(cluster, Parse(Node, c.node), host, topology.Hosts).Decide(flow.Packet); !v.Open {
				closed = append(closed, flow.Name+map[bool]string{false: "?"}[v.Certain])
			}
		}
		require.Equal(t, c.closed, strings.Join(slices.Compact(slices.Sorted(slices.Values(closed))), " "), "%+v", c)
	}
}

func TestAllowClusterDependsOnlyOnTheNodes(t *testing.T) {
	bare := Topology{Hosts: pair().Hosts}
	bare.Hosts[0].Controller = netip.MustParseAddr("198.51.100.1")
	require.Equal(t, File{}.AllowCluster(pair()), File{}.AllowCluster(bare))
}
