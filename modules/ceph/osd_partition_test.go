package ceph

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestDatabasesMustFitOnTheirDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labOf(t, 1, nil)
		tgt.Eventually("pve1", "[ $(stat -c %a /etc/pve/local) = 755 ]")
		tgt.Converge(cephInit(), "network = \"10.0.2.0/24\"\nrepository = \"no-subscription\"")
		const shared = `db_device = "/dev/disk/by-id/nvme-ACME_pve1-N"`
		first, second := on("pve1", "A", shared), on("pve1", "B", shared)
		plan := func(args string) error {
			_, err := tgt.Plan(cephOSD(), args)
			return err
		}
		require.NoError(t, plan(first+second))
		tgt.Must("pve1", "ceph config set osd bluestore_block_db_size 600G")
		require.ErrorContains(t, plan(first+second), "smaller db_size")

		changes, err := tgt.Plan(cephOSD(), first)
		require.NoError(t, err)
		tgt.Earlier = []module.Planned{traits.Planned("ceph_osd", forecast.Ceph, changes[0])}
		require.ErrorContains(t, plan(second), "smaller db_size")

		tgt.Earlier = nil
		require.NoError(t, tgt.Apply(changes))
		require.ErrorContains(t, plan(second), "smaller db_size")
		tgt.Earlier = []module.Planned{traits.Planned("ceph_osd", forecast.Ceph, module.Change{Host: "pve1", Action: module.Delete})}
		require.NoError(t, plan(second), "a removal may free the space")
	})
}
