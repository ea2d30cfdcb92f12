package pve

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/stretchr/testify/require"
)

func TestADeadLinkIsNamedAfterItsNode(t *testing.T) {
	names := []string{"pve1", "pve2", "pve3"}
	conf := confOf("lab", 3, names...)
	states := lists.Map(names, func(name string) NodeState {
		s := member(name, conf)
		for i, peer := range names {
			if peer != name {
				second := PeerLink{NodeID: i + 1, Link: 1, Connected: name != "pve2" && peer != "pve2"}
				s.Links = append(s.Links, PeerLink{NodeID: i + 1, Connected: true}, second)
			}
		}
		return s
	})
	accepts := func(name string, p checks.Problem) bool {
		return checks.PolicyOf(checks.FromFlags([]string{name}), "lab").Allows(p)
	}
	found := Status(states, wanted(names...)).Findings
	require.Len(t, found, 1)
	require.Equal(t, "links:pve2:1", found[0].Problem().Name())
	require.False(t, accepts("links:pve1:1", found[0].Problem()))
	require.True(t, accepts("links:pve2:1", DeadLinks(conf, states[:2])[0].Problem()), "while pve3 is down")

	states[0].Links[0].Connected = false
	states[1].Links[0].Connected = false
	require.False(t, accepts("links:*", DeadLinks(conf, states)[0].Problem()), "the last link")
}
