package ceph

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

func TestWhichMonitorsCount(t *testing.T) {
	for name, c := range map[string]struct {
		members, quorum, folder, want string
	}{
		"a removed node's":          {"a b", "a b", "", "a b"},
		"one outside the cluster":   {"a b", "a b c", "", "a b c"},
		"a stopped one of a member": {"a b", "a b", "c", "a b c"},
		"a member is unread":        {"a b x", "a b", "", "a b c"},
	} {
		conf := &pve.CorosyncConf{}
		for _, member := range strings.Fields(c.members) {
			conf.Nodes = append(conf.Nodes, pve.ConfNode{Name: member})
		}
		w := &world{
			nodes: []string{"a", "b"}, members: []pve.NodeState{{Conf: conf}, {Conf: conf}},
			local: map[string]*ceph.Node{"b": {Daemons: map[string]ceph.Daemon{"mon." + c.folder: {}}}},
			Cluster: &ceph.Cluster{
				Answers: true, Conf: ceph.ParseConf([]byte("[mon.a]\nx = 1\n[mon.b]\nx = 1\n[mon.c]\nx = 1\n")),
				Status: &ceph.Status{QuorumNames: strings.Fields(c.quorum)},
			},
		}
		require.Equal(t, strings.Fields(c.want), w.monitorIDs(), name)
	}
}

func TestWhichRulesStopTheAutoscaler(t *testing.T) {
	plain := ceph.Rule{Name: defaultRule, Root: "default"}
	ssd := ceph.Rule{Name: "ssd", Root: "default", Class: "ssd"}
	for name, c := range map[string]struct {
		rule       ceph.Rule
		pgs        int
		newCluster bool
		warnings   int
	}{
		"no class":                  {plain, 32, false, 1},
		"another class":             {ceph.Rule{Name: "hdd", Root: "default", Class: "hdd"}, 32, false, 0},
		"another root":              {ceph.Rule{Name: "far", Root: "far"}, 32, false, 0},
		"a planned erasure code":    {ceph.Rule{Name: "cold-data"}, 32, false, 1},
		"the planned rule, by name": {ceph.Rule{Name: "ssd", Root: "default"}, 32, false, 0},
		"a destroyed pool":          {plain, 0, false, 0},
		"the pool of the managers":  {ssd, 32, true, 1},
	} {
		w := &world{Cluster: &ceph.Cluster{}, will: newFuture()}
		w.will.inited = c.newCluster
		w.will.loads = map[string]load{"fast": {rule: ssd, pgs: 32}, "other": {rule: c.rule, pgs: c.pgs}}
		w.warnOfOverlap()
		require.Len(t, w.warnings, c.warnings, name)
	}
}
