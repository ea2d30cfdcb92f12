package cluster

import (
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/stretchr/testify/require"
)

func TestOnlyANeighbourEntryIsToldAsASignThatMayBeOld(t *testing.T) {
	seen := func(out string) []reach.Result {
		return reach.Parse([]reach.Probe{{To: netip.MustParseAddr("10.0.1.2"), Ping: true}}, out)
	}
	entry := seen("0 port 22 124\n0 neighbour 10.0.1.2 dev eth1 lladdr 52:54:00:00:00:01 REACHABLE\n")
	v := removal{members: []pve.NodeState{{Host: "pve1"}, {Host: "pve3"}}}
	v.life.probed = map[string][]reach.Result{"pve1": entry}
	require.Contains(t, v.alive().Saw, "or did so within the last 45 s")
	require.Contains(t, v.alive().Fix, "plan again in a minute")

	v.life.probed["pve3"] = seen("0 port 22 0\n")
	require.Equal(t, "10.0.1.2 answers on TCP port 22 from pve3", v.alive().Saw)
	require.Equal(t, "power off the node", v.alive().Fix)
}
