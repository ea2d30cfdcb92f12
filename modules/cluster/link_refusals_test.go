package cluster

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// overTwoLinks is a sound cluster of pve1 and pve2, as its inventory has it. Node N has 10.0.L.N on link L.
func overTwoLinks(t *testing.T) *linkView {
	t.Helper()
	const node = "node {\nname: pve%d\nnodeid: %[1]d\nring0_addr: 10.0.0.%[1]d\nring1_addr: 10.0.1.%[1]d\n}\n"
	const totem = "totem {\ncluster_name: lab\nconfig_version: 2\n}\n"
	text := totem + "nodelist {\n" + fmt.Sprintf(node, 1) + fmt.Sprintf(node, 2) + "}\n"
	conf, err := pve.ParseCorosyncConf([]byte(text))
	require.NoError(t, err)
	v := &linkView{cluster: "lab", conf: conf}
	for id := 1; id <= 2; id++ {
		s, want := nodeWithTwoLinks(id)
		s.Conf, s.LocalConf, s.ConfsEqual = conf, conf, true
		s.Quorum = &pve.QuorumStatus{Quorate: true}
		s.Members = &pve.Members{Nodes: []pve.Member{{Name: "pve1", Online: true}, {Name: "pve2", Online: true}}}
		s.Links = []pve.PeerLink{{NodeID: 3 - id, Connected: true}, {NodeID: 3 - id, Link: 1, Connected: true}}
		v.members = append(v.members, s)
		v.wanted.Nodes = append(v.wanted.Nodes, want)
	}
	return v
}

// nodeWithTwoLinks is in no cluster yet.
func nodeWithTwoLinks(id int) (pve.NodeState, pve.WantedNode) {
	name := fmt.Sprint("pve", id)
	s := pve.NodeState{Host: name, Hostname: name, Mounted: true, Writable: true}
	s.Packages = map[string]string{"pve-manager": "9.1.4"}
	want := pve.WantedNode{Name: name, ID: id, Votes: 1, Priorities: []int{0, 0}}
	for link := range 2 {
		prefix := netip.MustParsePrefix(fmt.Sprintf("10.0.%d.%d/24", link, id))
		nic := pve.Interface{Name: fmt.Sprint("eth", link), Up: true, Addrs: []netip.Prefix{prefix}}
		s.Interfaces = append(s.Interfaces, nic)
		want.Links = append(want.Links, prefix.Addr())
	}
	return s, want
}

func TestWhichLinksOfAnInventoryAreRefused(t *testing.T) {
	for want, change := range map[string]func([]pve.WantedNode){
		"":                            func([]pve.WantedNode) {},
		"is not in the inventory":     func(n []pve.WantedNode) { n[1].Name = "pve9" },
		"links in the inventory is 1": func(n []pve.WantedNode) { n[1].Links = n[1].Links[:1] },
		"priority 5 for link 1":       func(n []pve.WantedNode) { n[1].Priorities[1] = 5 },
		"the inventory has no links":  func(n []pve.WantedNode) { n[0].Links, n[1].Links = nil, nil },
	} {
		v := overTwoLinks(t)
		v.args.Remove = true
		change(v.wanted.Nodes)
		assert.Empty(t, v.work(), want)
		testkit.Refused(t, v.refusals, want)
	}
}

func TestALinkGoesOnlyWhileAnotherCarriesTheCluster(t *testing.T) {
	for want, change := range map[string]func(*linkView){
		"":                                 func(*linkView) {},
		"its state was not read":           func(v *linkView) { v.members = v.members[:1] },
		"not quorate":                      func(v *linkView) { v.members[1].Writable = false },
		"transport is udpu":                func(v *linkView) { v.conf.Root.Sub("totem").Settings["transport"] = "udpu" },
		"corosync does not respond":        func(v *linkView) { v.members[1].Quorum = nil },
		"reading links failed":             func(v *linkView) { v.members[1].Unread = frame.Unread{"links": "timed out"} },
		"which differs from corosync.conf": func(v *linkView) { v.members[1].Links[0].Remote = "10.9.0.1" },
		"link 0 to pve1 is not":            func(v *linkView) { v.members[1].Links[0].Connected = false },
	} {
		v := overTwoLinks(t)
		change(v)
		v.gate(linkWork{kind: linkRemove, edit: pve.LinkEdit{Link: 1}})
		testkit.Refused(t, v.refusals, want)
	}
}

func TestWhichAddressesDoNotFitALink(t *testing.T) {
	for _, c := range []struct {
		address string
		up      bool
		want    string
	}{
		{"10.0.1.1", true, ""},
		{"10.0.1.1", false, "eth1 (10.0.1.1, corosync link 1) is down"},
		{"10.0.1", true, "not a valid address"},
		{"10.0.1.9", true, "no interface has the address 10.0.1.9"},
		{"10.0.0.1", true, "already used by pve1 on link 0"},
	} {
		v := overTwoLinks(t)
		v.members[0].Interfaces[1].Up = c.up
		v.fits(linkWork{kind: linkChange, edit: pve.LinkEdit{Link: 1, Addrs: map[string]string{"pve1": c.address}}})
		testkit.Refused(t, v.refusals, c.want)
	}
}
