package flows

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestWhatTheAPIMakesOfAFile(t *testing.T) {
	type fields = forecast.Fields
	edit := func(files Files, c module.Change) {
		own, _ := forecast.Own(0, c).First()
		editByAPI(files, own)
	}
	const (
		options = "[OPTIONS]\nenable: 1\n"
		alias   = "[ALIASES]\nOffice 10.1.0.0/24\n"
		set     = "[IPSET management]\n10.2.0.0/24\n"
		all     = options + alias + set
	)
	for _, c := range []struct {
		path   string
		change module.Change
		want   string
	}{
		{"options", module.Change{Intent: fields{"enable": ""}}, alias + set},
		{"options", module.Change{Intent: fields{"policy_out": "DROP"}}, options + "policy_out: DROP\n" + alias + set},
		{"aliases/office", module.Change{Action: module.Delete}, options + set},
		{"aliases/office", module.Change{Intent: fields{"comment": "x"}}, all},
		{"aliases/office", module.Change{Intent: fields{"cidr": "10.9.0.1"}}, options + "[ALIASES]\noffice 10.9.0.1\n" + set},
		{"ipset/management/10.2.0.0/24", module.Change{Action: module.Delete}, options + alias + "[IPSET management]\n"},
		{"ipset/management/10.2.0.7", module.Change{Intent: fields{"nomatch": "1"}}, all + "!10.2.0.7\n"},
		{"ipset/missing/10.2.0.7", module.Change{Action: module.Create}, all},
	} {
		files := Files{ClusterFile: all}
		forecast.Add(&c.change, forecast.Path{API: "/cluster/firewall/" + c.path})
		edit(files, c.change)
		got := fw.Parse(fw.Cluster, files[ClusterFile])
		got.Skipped = nil
		require.Equal(t, fw.Parse(fw.Cluster, c.want).String(), got.String(), c.path)
	}

	files := Files{}
	for _, path := range strings.Fields("/nodes/localhost /nodes/pve2/qemu/100 /cluster/sdn/vnets/cluster") {
		intent := forecast.Several{forecast.Path{API: path + "/firewall/options"}, fields{"enable": "0"}}
		edit(files, module.Change{Host: "pve2", Intent: intent})
	}
	require.Equal(t, Files{NodeFile("pve2"): "[OPTIONS]\n\nenable: 0\n\n"}, files)
}

func TestCephsOwnPortsAreProvedAndOpened(t *testing.T) {
	conf := "[global]\npublic_network = 10.0.3.0/24\nms bind port min = 9000\n[osd]\nms_bind_port_max = 9100\n"
	s := fw.State{Cluster: fw.Parse(fw.Cluster, "[OPTIONS]\nenable: 1\n[RULES]\nIN Ceph(ACCEPT)\n"), Nodes: map[string]fw.File{}}
	s.Uses = uses(Files{cephFile: conf}, forecast.Earlier{})
	for _, own := range []string{"10.0.3.1", "10.0.3.2"} {
		network := netip.PrefixFrom(address(own), 24)
		s.Hosts = append(s.Hosts, fw.Host{Name: own, Address: address(own), Addresses: []fw.Address{{Prefix: network}}})
		s.Nodes[own] = fw.Parse(fw.Node, "")
	}
	losses := fw.Losses(fw.State{}, s)
	require.Len(t, losses, 2)
	require.Contains(t, losses[0].String(), "tcp port 9000:9100")
	s.Cluster = s.Cluster.AllowCluster(s.Topology)
	require.Empty(t, fw.Losses(fw.State{}, s))
}

func TestAnEditIsUnprovedOnlyWhereItConcernsNftables(t *testing.T) {
	const cluster, nftables, option = "[OPTIONS]\nenable: 1\npolicy_in: ACCEPT\n", "[OPTIONS]\nnftables: 1\n", "nosmurfs: 0\n"
	state := func(cluster, first, second string) (s fw.State) {
		s.Cluster = fw.Parse(fw.Cluster, cluster)
		s.Nodes = map[string]fw.File{"10.0.3.1": fw.Parse(fw.Node, first), "10.0.3.2": fw.Parse(fw.Node, second)}
		for own := range s.Nodes {
			address := netip.MustParseAddr(own)
			s.Hosts = append(s.Hosts, fw.Host{Name: own, Address: address, Addresses: []fw.Address{{Prefix: netip.PrefixFrom(address, 24)}}})
		}
		return s
	}
	unproved := func(after fw.State) bool { return len(Reading{}.lostByEdit(state(cluster, nftables, ""), after)) > 0 }
	require.True(t, unproved(state(cluster+"policy_out: ACCEPT\n", nftables, "")))
	require.True(t, unproved(state(cluster, nftables+option, "")))
	require.False(t, unproved(state(cluster, nftables, "[OPTIONS]\n"+option)))
}
