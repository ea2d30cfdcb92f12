package incidents

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

func TestFailedBackups(t *testing.T) {
	const (
		prepare = "qm create 100 && pvesm set extra --content backup"
		outage  = "pvesm set extra --is_mountpoint 1 && sleep 40"
		backup  = "vzdump --all 1 --storage extra"
		repair  = "pvesm set extra --is_mountpoint 0 && sleep 20 && " + backup
	)
	stopAtBackup := func(t *testing.T, tgt *labkit.Target) *Watch {
		tgt.Must("pve1", prepare)
		w := New()
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", logUpdate+"; "+outage+"; ! "+backup)
		require.Error(t, w.BeforeChange(t.Context(), tgt, "pve2"))
		return w
	}
	onCluster(t, "an older outage stops nothing", 2, func(t *testing.T, tgt *labkit.Target) {
		tgt.Must("pve1", prepare+" && "+outage)
		require.NoError(t, New().BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", logUpdate+"; ! "+backup)
		require.NoError(t, New().BeforeChange(t.Context(), tgt, "pve2"))
	})
	onCluster(t, "a new outage blocks until the job succeeds", 2, func(t *testing.T, tgt *labkit.Target) {
		stopAtBackup(t, tgt)
		tgt.Must("pve1", "vzdump --all 1")
		require.Error(t, New().Plan(t.Context(), tgt))
		tgt.Must("pve1", repair+" && for i in $(seq 12); do vzdump 100; done")
		require.NoError(t, New().Plan(t.Context(), tgt))
		require.NoError(t, New().BeforeChange(t.Context(), tgt, "pve2"))
	})
	onCluster(t, "another cluster has copied the incident", 2, func(t *testing.T, tgt *labkit.Target) {
		stopAtBackup(t, tgt)
		tgt.In = &inventory.Cluster{Name: "follower", Nodes: []string{"pve2"}}
		require.Error(t, New().Plan(t.Context(), tgt))
		tgt.Must("pve1", repair+" && "+outage+" && ! "+backup)
		require.Error(t, New().Plan(t.Context(), tgt), "the job has failed again")
		tgt.Must("pve1", repair)
		require.NoError(t, New().Plan(t.Context(), tgt))
	})
}
