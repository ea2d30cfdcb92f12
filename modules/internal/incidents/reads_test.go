package incidents

import (
	"slices"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestAFloodInTheJournalHidesNoOtherEvent(t *testing.T) {
	onCluster(t, "flood", 2, func(t *testing.T, tgt *labkit.Target) {
		w := New()
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
		left := tgt.Lab.Machine("pve1").Now()
		tgt.Must("pve1", logUpdate+"; sleep 5")
		tgt.Lab.Machine("pve1").LogKernel(1, "BUG: kernel NULL pointer dereference, address: 0000000000000000")
		tgt.Lab.Machine("pve1").LogKernel(3, slices.Repeat([]string{"I/O error, dev sr0, sector 0"}, 2001)...)

		hazards, err := w.record.progress().FindHazards(t.Context(), tgt.Conns["pve1"], "pve1", left)
		require.NoError(t, err)
		require.Len(t, hazards, 1)
		require.ErrorContains(t, w.BeforeChange(t.Context(), tgt, "pve2"), "kernel:pve1")
	})
}

func TestANodeThatLeavesTheClusterLosesItsLinks(t *testing.T) {
	onCluster(t, "corosync stops", 3, func(t *testing.T, tgt *labkit.Target) {
		w := New()
		statistics := tgt.CountStarts("pve2", "corosync-cmapctl")
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
		require.Zero(t, statistics.Load())
		tgt.Must("pve1", logUpdate+"; systemctl stop corosync; sleep 30")
		require.ErrorContains(t, w.BeforeChange(t.Context(), tgt, "pve2"), "links:pve1")
		require.Positive(t, statistics.Load())
	})
}

func TestAWaitForADoubtPollsItAndStillFindsOtherIncidents(t *testing.T) {
	onCluster(t, "link", 3, func(t *testing.T, tgt *labkit.Target) {
		w := New()
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", logUpdate)
		tgt.Fault(lab.Fault{Kind: "link-down", Target: "pve1"})
		tgt.Must("pve1", "sleep 30")
		polls, searches := tgt.CountStarts("pve2", "corosync-cfgtool"), tgt.CountStarts("pve3", "journalctl")
		began := time.Now()
		time.AfterFunc(100*time.Second, func() { tgt.Lab.Machine("pve1").LogKernel(1, "BUG: unable to handle page fault") })
		require.ErrorContains(t, w.BeforeChange(t.Context(), tgt, "pve2"), "kernel:pve1")
		require.Less(t, time.Since(began), 150*time.Second)
		fullReadings := searches.Load() / 11
		require.Less(t, 2*fullReadings, polls.Load())
	})
}
