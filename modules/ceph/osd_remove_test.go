package ceph

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestAnOSDStaysUntilItsDataHasMoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labSmall(t, nil)
		tgt.Converge(cephOSD(), on("pve2", "B", ""))
		tgt.Must("pve1", "sleep 50; ceph osd set nobackfill; ceph osd set norecover")
		require.ErrorContains(t, ask(t.Context(), tgt, "pve1", "osd safe-to-destroy", "3"), "EBUSY")

		changes, err := tgt.Plan(cephOSD(), "ensure = \"absent\"\nids = [3]\ndrain_timeout = \"3m\"")
		require.NoError(t, err)
		require.Error(t, tgt.Apply(changes))
		tgt.Must("pve2", "systemctl is-active ceph-osd@3")
	})
}
