package cluster

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestOnlyANodeThatWillJoinIsLeftToTheJoin(t *testing.T) {
	node := func(name, cluster string, members ...string) (s pve.NodeState) {
		s.Host, s.Hostname, s.Mounted = name, name, true
		if cluster != "" {
			s.Conf = &pve.CorosyncConf{ClusterName: cluster}
		}
		for _, member := range members {
			s.Conf.Nodes = append(s.Conf.Nodes, pve.ConfNode{Name: member})
		}
		return s
	}
	joins := func(args string) canned.Fact { return canned.Declared(nodeJoin(), "members", args) }
	member, fresh := node("pve1", "lab", "pve1"), node("pve2", "")
	for name, c := range map[string]struct {
		task          canned.Fact
		first, second pve.NodeState
		want          []string
	}{
		"a new node":         {joins(""), member, fresh, []string{"pve2"}},
		"named":              {joins(`nodes = ["pve2"]`), member, fresh, []string{"pve2"}},
		"another is named":   {joins(`nodes = ["pve3"]`), member, fresh, nil},
		"no join":            {canned.All(), member, fresh, nil},
		"installed anew":     {joins(""), node("pve1", "lab", "pve1", "pve2"), fresh, nil},
		"of another cluster": {joins(""), member, node("pve2", "other", "pve2"), nil},
		"no cluster":         {joins(""), node("pve1", ""), fresh, nil},
	} {
		require.Equal(t, c.want, newcomers(canned.New(t, c.task).Target, "lab", []pve.NodeState{c.first, c.second}), name)
	}
}
