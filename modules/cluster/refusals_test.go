package cluster

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/testkit"
)

func TestWhichNodesCannotCreateACluster(t *testing.T) {
	for want, change := range map[string]func(*pve.NodeState){
		"":                   func(*pve.NodeState) {},
		"could not be read":  func(s *pve.NodeState) { s.Unread = map[string]string{"guests": "timed out"} },
		"pvecm is running":   func(s *pve.NodeState) { s.Joining = true },
		"belongs to cluster": func(s *pve.NodeState) { s.Conf = &pve.CorosyncConf{ClusterName: "other"} },
		"user id 1000":       func(s *pve.NodeState) { s.UID = 1000 },
		"is not installed":   func(s *pve.NodeState) { s.Packages = nil },
		`hostname is "pve"`:  func(s *pve.NodeState) { s.Hostname = "pve" },
		"not writable":       func(s *pve.NodeState) { s.Writable = false },
	} {
		first := pve.NodeState{
			Host: "pve1", Hostname: "pve1", Mounted: true, Writable: true, Packages: map[string]string{"pve-manager": "9.1.4"},
		}
		change(&first)
		testkit.Refused(t, decideCreate("lab", first, nil, pve.WantedNode{Votes: 1}).refused, want)
	}
}

func TestTheLastLookBeforeAJoin(t *testing.T) {
	for want, change := range map[string]func(node, member *pve.NodeState){
		"":                  func(_, _ *pve.NodeState) {},
		"no guests":         func(node, _ *pve.NodeState) { node.Guests = []pve.Guest{{ID: "100"}} },
		"the QDevice":       func(_, member *pve.NodeState) { member.Conf.Device = &pve.ConfDevice{} },
		"not quorate":       func(_, member *pve.NodeState) { member.Writable = false },
		"has version 1":     func(_, member *pve.NodeState) { member.Conf = &pve.CorosyncConf{Version: 1} },
		"does not see pve2": func(_, member *pve.NodeState) { member.Members.Nodes[1].Online = false },
	} {
		member := pve.NodeState{
			Mounted: true, Writable: true,
			Conf:    &pve.CorosyncConf{Version: 2, Nodes: []pve.ConfNode{{Name: "pve1"}, {Name: "pve2"}}},
			Members: &pve.Members{Nodes: []pve.Member{{Name: "pve1", Online: true}, {Name: "pve2", Online: true}}},
		}
		node, both := pve.NodeState{Host: "pve3", Hostname: "pve3"}, []pve.NodeState{member, member}
		change(&node, &both[1])
		testkit.Refused(t, (&joinRun{}).gate(node, both), want)
	}
	testkit.Refused(t, (&joinRun{}).gate(pve.NodeState{}, nil), "no member responds")
}
