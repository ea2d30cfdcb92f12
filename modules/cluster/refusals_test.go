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
		"cannot be written":  func(s *pve.NodeState) { s.Writable = false },
	} {
		first := pve.NodeState{
			Host: "pve1", Hostname: "pve1", Mounted: true, Writable: true, Packages: map[string]string{"pve-manager": "9.1.4"},
		}
		change(&first)
		testkit.Refused(t, decideCreate("lab", first, nil, pve.WantedNode{Votes: 1}).refused, want)
	}
}
