package rolling

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNodesThatKeepTheirGuestsGoFirstAndAlone(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3", "pve4", "pve5")
	w.guest(100, "pve1", 8*gib).guest(101, "pve4", 20*gib).guest(102, "pve5", 30*gib)
	w.s.Max = Limit{Count: 2}
	for _, name := range []string{"pve4", "pve5"} {
		w.node(name).Work = Work{Packages: 1, Reboot: No, InPlace: true}
	}
	p := w.prove()
	require.Empty(t, p.Blocks)
	require.Equal(t, []string{"pve4"}, p.Rounds[0].Nodes)
	require.Equal(t, []string{"pve5"}, p.Rounds[1].Nodes)
	require.Equal(t, 1, p.Moves)

	w.s.Away = []string{"pve4"}
	require.Empty(t, w.prove().Next)
}

func TestOneOfTwoNodesKeepsItsVoteWithItsGuests(t *testing.T) {
	w := newWorld("pve1", "pve2")
	w.node("pve1").Work = Work{Packages: 1, Reboot: No, InPlace: true}
	p := w.prove()
	require.Empty(t, p.Against("pve1"))
	require.NotEmpty(t, p.Against("pve2"))
}
