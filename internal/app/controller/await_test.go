package controller

import (
	"errors"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestWhatARestartedNodeLacks(t *testing.T) {
	conf := &pve.CorosyncConf{ClusterName: "lab"}
	sees := func(host string, online ...string) pve.NodeState {
		s := pve.NodeState{Host: host, Hostname: host, Conf: conf, Mounted: true, Writable: true, Members: &pve.Members{}, Quorum: &pve.QuorumStatus{Quorate: true}}
		for _, name := range online {
			s.Members.Nodes = append(s.Members.Nodes, pve.Member{Name: name, Online: true})
		}
		return s
	}
	alone := pve.NodeState{Host: "pve3", Hostname: "pve3", Mounted: true, Writable: true, Members: &pve.Members{}}
	for name, tt := range map[string]struct {
		states []pve.NodeState // the first one restarts
		want   string
	}{
		"nothing":                               {[]pve.NodeState{sees("pve1", "pve1", "pve2"), sees("pve2", "pve1", "pve2")}, ""},
		"it does not answer":                    {[]pve.NodeState{{Host: "pve1", Err: errors.New("no")}, sees("pve2", "pve2")}, "is not responding yet"},
		"another member does not see it online": {[]pve.NodeState{sees("pve1", "pve1", "pve2"), sees("pve2", "pve2")}, "has not rejoined its cluster yet"},
		"a node that is in no cluster":          {[]pve.NodeState{sees("pve1", "pve1"), alone}, ""},
		"it is in no cluster itself":            {[]pve.NodeState{alone, sees("pve1", "pve1")}, ""},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, stillAway(tt.states, tt.states[0].Host)) })
	}
}
