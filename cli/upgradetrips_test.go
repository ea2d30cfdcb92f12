package cli_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/turn"
	"github.com/stretchr/testify/require"
)

// What a node's turn of the rolling upgrade may take beyond what the nodes themselves are at work.
const turnOverhead = 2 * time.Second

// The course is asked for before each node. Everything is read at once, then Ceph is asked whether it bears the stops.
const tripsOfCourse = 2

// By its turn, the last node's plan is older than the engine's workStays, so its work is planned again.
const tripsToPlanAgain = 3

func TestRollingUpgradeOverheadAtADistance(t *testing.T) {
	if testing.Short() || raceDetector() {
		t.Skip("three nodes are upgraded and restarted twice")
	}
	const rtt = 5 * time.Millisecond
	near, far := upgradeAt(t, 0), upgradeAt(t, rtt)
	require.Len(t, far, 3)
	for i, one := range far {
		t.Logf("%s: turn %s (%s without a distance), of which overhead %s, course %s, %d exchanges", one.Host, one.Took(), near[i].Took(), one.Overhead(rtt), one.Course, one.Exchanges())
		require.Less(t, one.Overhead(rtt), turnOverhead, one.Host)
	}
	require.Equal(t, near[1].Course+tripsOfCourse*rtt, far[1].Course)
	require.Equal(t, near[2].Course+(tripsOfCourse+tripsToPlanAgain)*rtt, far[2].Course)
}

// upgradeAt upgrades a fresh cluster of three nodes over a distance.
func upgradeAt(t *testing.T, rtt time.Duration) (turns []turn.Turn) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFaraway(t, farSize{nodes: 3, osds: 3, guests: 9, updates: true})
		code, out, _ := f.pxrun(rtt, 0, "apply", "rolling_upgrade", "-i", f.path("site.hcl"), "--auto-approve", "--json", "-vv", "--arg", "soak=0s", "--arg", "containers=restart_container")
		require.Zero(t, code, out)
		var err error
		turns, err = turn.All(out)
		require.NoError(t, err)
	})
	return turns
}
