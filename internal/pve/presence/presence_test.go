package presence

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestOnlyQuorateNodesCanSayThatANodeIsOff(t *testing.T) {
	quorate := &pve.MemberCluster{Quorate: true}
	off := &pve.Members{Cluster: quorate, Nodes: []pve.Member{{Name: "pve5"}}}
	on := &pve.Members{Cluster: quorate, Nodes: []pve.Member{{Name: "pve5", Online: true}}}
	isolated := &pve.Members{Cluster: &pve.MemberCluster{}, Nodes: off.Nodes}

	require.True(t, seenOffline([]*pve.Members{nil, isolated, off}, "pve5"))
	require.False(t, seenOffline([]*pve.Members{off, on}, "pve5"), "only its SSH server is down")
	require.False(t, seenOffline([]*pve.Members{nil, isolated}, "pve5"), "it may be on the quorate side")
	require.False(t, seenOffline([]*pve.Members{off}, "pve6"), "the node is not a member")
}
