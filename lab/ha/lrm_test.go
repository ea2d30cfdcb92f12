package ha_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRebootInMaintenanceWaitsForActiveServices(t *testing.T) {
	inCluster(t, nines(3), func(s *site) {
		s.managed(2, "vm:101", "")
		s.managed(1, "vm:100", "")
		s.must(1, "ha-manager rules add node-affinity only1 --resources vm:100 --nodes pve1 --strict 1")
		s.must(2, "ha-manager crm-command node-maintenance enable pve1")
		s.pass(time.Minute)
		boot := s.machines[0].BootID()
		s.must(1, "systemctl reboot")
		s.pass(5 * time.Minute)
		require.Equal(t, boot, s.machines[0].BootID())
		require.True(t, s.guests.Running("pve1", "vm:100"))

		s.must(2, "ha-manager set vm:100 --state ignored")
		s.pass(3 * time.Minute)
		require.NotEqual(t, boot, s.machines[0].BootID())
	})
}

func TestMaintenanceOutlastsAStopOfPmxcfs(t *testing.T) {
	inCluster(t, nines(3), func(s *site) {
		s.managed(1, "vm:100", "")
		s.must(2, "ha-manager crm-command node-maintenance enable pve1")
		s.pass(2 * time.Minute)
		s.must(1, "systemctl stop pve-cluster && sleep 15 && systemctl start pve-cluster")
		s.pass(time.Minute)
		require.NotContains(t, s.must(1, "journalctl -u pve-ha-lrm"), "mode change maintenance => active")
	})
}
