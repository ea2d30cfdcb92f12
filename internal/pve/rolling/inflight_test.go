package rolling

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

// pve1 has been begun, pve2 is next, and the other three have 44, 4 and 4 GiB left.
func besideADrain(leaving int64, on string, change ...func(*guest.Guest)) *world {
	w := newWorld(nodes(5)...)
	w.guest(100, on, leaving, change...)
	w.guest(101, "pve2", 20*gib).guest(102, "pve3", 20*gib).guest(103, "pve4", 60*gib).guest(104, "pve5", 60*gib)
	w.s.Max.Count, w.s.Away, w.s.Done = 2, []string{"pve1"}, []string{"pve3", "pve4", "pve5"}
	delete(w.s.Site.Nodes, "pve1") // nodes that are away are not asked
	return w
}

func TestTwoNodesAreNotEmptiedIntoTheSameMemory(t *testing.T) {
	p := besideADrain(30*gib, "pve1").prove()
	require.Empty(t, p.Next)
	require.True(t, p.Retry)
	require.Equal(t, "the guests of pve2 may need the same memory as the guests still on pve1", p.Why)

	require.Equal(t, []string{"pve2"}, besideADrain(24*gib, "pve1").prove().Next, "both fit")

	p = besideADrain(30*gib, "pve3").prove()
	require.False(t, p.Retry, "the guest has arrived: waiting frees nothing")
	require.Equal(t, MemoryGate, p.Against("pve2")[0].Gate)
}

func TestTheOnlyTargetOfAGuestInFlightDoesNotBegin(t *testing.T) {
	p := besideADrain(gib, "pve1", replicatedTo("pve2")).prove()
	require.Empty(t, p.Next)
	require.True(t, p.Retry)
	require.Contains(t, p.Why, "only pve2 can run it")

	p = besideADrain(gib, "pve1", replicatedTo("pve3")).prove()
	require.Equal(t, []string{"pve2"}, p.Next)
}

func TestTargetsLeaveSpaceForGuestsInFlight(t *testing.T) {
	w := besideADrain(3*gib, "pve1").guest(105, "pve2", 3*gib)
	w.s.Pack = true // would fill pve4
	require.Equal(t, "pve3", Targets(w.s, "pve2", nil)[1].To)
}
