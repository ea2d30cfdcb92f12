package health_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestUpkeepFollowsANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, func(s *lab.Spec) {
			s.Hosts[0].Subscription, s.Hosts[0].Updates = "pve1c-0123456789", []string{"libc", "microcode"}
		})
		cache := health.UpdateCache{}
		after := func(script string) *health.Maintenance {
			target.Must("pve1", script)
			_, u := health.ReadWithMaintenance(t.Context(), []string{"pve1"}, target.Conn, cache, &health.BackupLists{})
			return u
		}
		require.Empty(t, after("true").Findings)
		require.Contains(t, after("apt-get update").Nodes[0].Updates.Security, "libc6")

		entry := cache["pve1"]
		entry.Names = []string{"cached"}
		cache["pve1"] = entry
		require.Equal(t, entry.Names, after("true").Nodes[0].Updates.Packages)

		upgraded := after("apt-get -y dist-upgrade").Nodes[0]
		require.Empty(t, upgraded.Updates.Packages)
		require.True(t, upgraded.Reboot.Due)
		require.Equal(t, health.Tally{N: 1}, after("pvesubscription set pve1c-0000000000").Totals().Subscriptions)
		require.Contains(t, after("pvesubscription delete").Nodes[0].Updates.Incomplete, "needs an active subscription")

		require.Equal(t, []string{"100"}, after("echo 'memory: 64' >/etc/pve/qemu-server/100.conf").Backups.Uncovered)
		require.Equal(t, []string{"100"}, after("pvesh create /cluster/backup --id j --all 1 --schedule yearly --storage local").Backups.Never)
		require.Equal(t, health.Backups{Current: 1}, after("vzdump 100").Backups)
		require.Equal(t, []string{"100"}, after("sleep 2; ! vzdump 100 --storage gone").Backups.Failed)
		require.Equal(t, health.Backups{Current: 1}, after("vzdump 100").Backups)
	})
}
