package pve

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUnsettled(t *testing.T) {
	one, two, newer := confOf("lab", 1, "a"), confOf("lab", 2, "a", "b"), confOf("lab", 3, "a", "b")
	const away, waits = "is not responding yet", "its cluster has no quorum yet, or not all nodes are online"
	offline := func(name string) func(*NodeState) {
		return func(s *NodeState) {
			m := *s.Members
			m.Nodes = nil
			for _, n := range s.Members.Nodes {
				n.Online = n.Name != name
				m.Nodes = append(m.Nodes, n)
			}
			s.Members = &m
		}
	}
	for name, tt := range map[string]struct {
		states []NodeState // the first one made the change
		want   string
	}{
		"in no cluster":                         {[]NodeState{fresh("b"), member("a", one)}, ""},
		"a whole member":                        {[]NodeState{member("b", two), member("a", two)}, ""},
		"a node that has not joined yet":        {[]NodeState{member("b", two), member("a", two), fresh("c")}, ""},
		"a third node that does not answer":     {[]NodeState{member("b", two), member("a", two), {Host: "c", Err: errors.New("no")}}, ""},
		"the node does not answer":              {[]NodeState{{Host: "b", Err: errors.New("no")}, member("a", two)}, away},
		"neither sees the other":                {[]NodeState{changed(member("b", two), alone), changed(member("a", two), alone)}, waits},
		"the first node does not see it online": {[]NodeState{member("b", two), changed(member("a", two), offline("b"))}, waits},
		"the first node may not write yet":      {[]NodeState{member("b", two), changed(member("a", two), func(s *NodeState) { s.Writable = false })}, waits},
		"the first node has the old file":       {[]NodeState{member("b", newer), member("a", two)}, waits},
		"a cluster that was just made":          {[]NodeState{changed(member("a", one), func(s *NodeState) { s.Writable, s.Quorum = false, nil }), fresh("b")}, waits},
		"a removed node has the old file":       {[]NodeState{member("a", confOf("lab", 3, "a")), member("b", two)}, ""},
		"the join was killed in its midst": {[]NodeState{
			changed(fresh("b"), func(s *NodeState) { s.LocalConf, s.Authkey = two, true }), changed(member("a", two), alone),
		}, ""},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, Unsettled(tt.states, tt.states[0].Host)) })
	}
	require.Empty(t, Unsettled(nil, "a"))
}
