package network

import (
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestWhichAddressesKeepTheirVLAN(t *testing.T) {
	const corosync, ceph, other = "10.0.1.1/24", "10.0.3.1/24", "10.0.9.1/24"
	for _, c := range []struct {
		address, from, to, more, allow, want string
		alone                                bool
	}{
		{address: corosync, from: "eth0.20", to: "eth0.21", want: "from VLAN 20 to VLAN 21, and corosync uses it for link 1"},
		{address: corosync, from: "eth0.20", to: "eth1.21", want: "corosync uses it"},
		{address: corosync, from: "eth0", to: "eth0.21", want: "from the untagged network to VLAN 21"},
		{address: corosync, from: "eth0", to: "eth1.21"},
		{address: corosync, from: "eth0.20", to: "eth1.20"},
		{address: corosync, from: "eth0.20", to: "eth0.21", allow: "vlan:eth0.21"},
		{address: corosync, from: "eth0.20", to: "eth0.21", alone: true},
		{address: ceph, from: "eth0.20", to: "eth0.21", want: "Ceph uses it"},
		{address: other, from: "eth0.20", to: "eth0.21"},
		{address: other, from: "eth0.20", to: "eth0.21", more: "mtu 9000", want: "are still in the old VLAN"},
	} {
		w := withTwoNICs(t, `interface "eth0" {}`)
		stanza := func(name string) string {
			return "auto " + name + "\niface " + name + "\naddress " + c.address + "\n" + c.more
		}
		w.Old = w.with(interfacesFile(t, stanza(c.from)))
		w.New = w.with(interfacesFile(t, stanza(c.to)))
		w.args.Allow = []string{c.allow}
		w.ceph = frame.Answer{Text: []byte("[global]\npublic_network = 10.0.3.0/24\n")}
		nodes := []pve.ConfNode{{Name: "pve1", Links: map[int]string{1: "10.0.1.1"}}, {Name: "pve2"}}
		if c.alone {
			nodes = nodes[:1]
		}
		w.state = pve.NodeState{Hostname: "pve1", LocalConf: &pve.CorosyncConf{Nodes: nodes}}
		for _, m := range w.Moved() {
			w.judgeMoved(m)
		}
		testkit.Refused(t, w.refusals, c.want)
	}
}

func TestSilenceIsNotBlamedOnTheMTU(t *testing.T) {
	probe := reach.Probe{From: netip.MustParseAddr("10.0.9.1"), To: netip.MustParseAddr("10.0.9.2"), Size: 9000}
	ways := []way{{probe, "eth0.21", "pve2"}}
	results := map[string][]reach.Result{"pve1": {{Probe: probe}}}
	p := &sizeProof{w: withTwoNICs(t, `interface "eth0" {}`)}
	require.ErrorContains(t, p.judge(ways, results), "check the VLAN")

	p.w.args.Allow = []string{"vlan:eth0.21"}
	require.Error(t, p.judge(ways, results), "the name counts only while the address moves")

	p.w.Old = p.w.with(interfacesFile(t, "auto eth0.20\niface eth0.20\naddress 10.0.9.1/24"))
	p.w.New = p.w.with(interfacesFile(t, "auto eth0.21\niface eth0.21\naddress 10.0.9.1/24"))
	require.NoError(t, p.judge(ways, results))
	require.Len(t, p.unproved, 1)
}
