package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestLabAJoinKeepsTheKeyOfTheNodesBackups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const add = `echo '{"data":"b2xk"}' >/root/key; ` +
			"pvesm add pbs far --server 192.0.2.9 --datastore a --disable 1 --encryption-key /root/key"
		target := newLab(t, 2, nil)
		target.Converge(clusterCreate(), ``)
		target.on("pve1", add)
		target.on("pve2", add)
		changes, err := target.Plan(nodeJoin(), ``)
		require.NoError(t, err, "the cluster has the same key")
		require.Empty(t, changes[0].Final)

		target.on("pve1", "pvesm remove far")
		target.refused(nodeJoin(), ``, "the key of storage far on pve2")
		changes, err = target.Plan(nodeJoin(), `allow_key_loss = true`)
		require.NoError(t, err)
		require.Regexp(t, "loses its own /etc/pve.*key of storage far", changes[0].Final)
		target.Converge(nodeJoin(), `allow_key_loss = true`)
		require.Contains(t, target.on("pve2", "cat /var/lib/pxrun-keys/*-far.enc"), "b2xk")
	})
}
