package rolling

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// drainedWorld has pve3 out of service, without HA. It is the emptiest node, and not the first by any other rule.
func drainedWorld() *world {
	w := newWorld("pve1", "pve2", "pve3", "pve4").guest(100, "pve1", 8*gib).guest(101, "pve2", 8*gib).guest(102, "pve4", 8*gib)
	w.s.Drained, w.node("pve1").Canary = []string{"pve3"}, true
	return w
}

func TestDrainedNodeIsFinishedFirstAndThenTakesGuests(t *testing.T) {
	p := drainedWorld().prove()
	require.Empty(t, p.Blocks)
	require.Equal(t, []string{"pve3", "pve1"}, p.Order[:2])
	require.Equal(t, "pve3", plan(t, p, "pve1", 100).To)
}

func TestDrainedNodeGetsNoGuests(t *testing.T) {
	w := drainedWorld()
	w.s.Nodes = w.s.Nodes[:1]
	require.Equal(t, "pve2", Targets(w.s, "pve1", nil)[0].To)
	refused := Targets(w.s, "pve1", []string{"pve2", "pve4"})[0]
	require.Equal(t, Blocked, refused.Fate)
	require.Contains(t, refused.Blocks[0].Saw, "is out of service")
}

func TestDrainedNodeOutsideTheRunCountsAsOut(t *testing.T) {
	w := drainedWorld()
	w.s.Nodes = w.s.Nodes[:1]
	blocks := w.prove().Blocks
	require.Equal(t, AwayGate, blocks[0].Gate)
	require.Contains(t, blocks[0].Fix, "a drain has left pve3 out of service")

	w.s.Done = []string{"pve3"}
	require.Empty(t, w.prove().Blocks)
}

func TestMachineOnAHalfUpgradedNodeIsRefusedWithAWayOut(t *testing.T) {
	for _, managed := range []bool{false, true} {
		w := drainedWorld().guest(103, "pve3", gib)
		if managed {
			w.managed(103)
		}
		w.s.Site.Nodes["pve3"].QEMU = "10.1.2-1"
		p := w.prove()
		require.Equal(t, "pve3", p.Order[0])
		require.Equal(t, `guests = { "103" = "shutdown" }`, p.Blocks[0].Override.String())
		w.s.Policies.Guests = map[int]Policy{103: Shutdown}
		require.Empty(t, w.prove().Blocks)
	}
}
