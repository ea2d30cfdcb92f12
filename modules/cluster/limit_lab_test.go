package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// What changes the cluster as a whole is not half done: --limit must leave all of it in the run, or it is refused.
func TestLabALimitThatLeavesHostsOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newArbiterLab(t, 4, "arbiter")
		target.wantLinks(1)
		target.grown()

		target.wantLinks(1, 2)
		target.Limit = []string{"pve1", "pve3", "arbiter"}
		target.refused(corosyncLink(), ``, "--limit excludes pve2, pve4")
		target.refused(qdevice(), wantDevice, "--limit excludes pve2, pve4")
		target.Limit = []string{"pve1", "pve2", "pve3", "pve4"}
		target.refused(qdevice(), wantDevice, "--limit excludes arbiter")
		require.Len(t, target.Converge(corosyncLink(), ``), 1)
		target.Limit = append(target.Limit, "arbiter")
		target.Converge(qdevice(), wantDevice)

		// Where nothing has to change, a limit is no obstacle.
		target.Limit = []string{"pve1"}
		require.Empty(t, target.Converge(corosyncLink(), ``))
		require.Empty(t, target.Converge(qdevice(), wantDevice))

		target.gone("pve4")
		target.refused(nodeRemove(), removePve4, "--limit excludes pve2, pve3")
		target.Limit = []string{"pve1", "pve2", "pve3"}
		changes, err := target.Plan(nodeRemove(), removePve4)
		require.NoError(t, err)
		require.NotEmpty(t, changes, "the node that leaves need not be in the run")
	})
}
