package kinds_test

import (
	"os"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

func TestNothingStartsAGuestFromAfterTheAttack(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: databaseConfig + "cores: 2\n"}, 2)
		s.do(0, "apply recover", "old_is_off=true")
		s.shell("ha-manager set vm:210 --state stopped; sleep 60")

		out := s.do(engine.ExitPartly, "apply recover", "before=1999-12-31 12:00")
		require.Contains(t, out, "which is after 1999-12-31 12:00")
		require.Contains(t, s.guestFile(210), "onboot: 0")
		s.do(0, "apply site")
		s.shell("sleep 60") // for the HA manager
		require.Equal(t, []string{"300"}, strings.Fields(s.running()))
		s.do(engine.ExitRefused, "apply recover_complete")

		node := strings.TrimSpace(s.shell("ls /etc/pve/nodes/*/qemu-server/210.conf | cut -d/ -f5"))
		s.shellOn(node, "ha-manager remove vm:210; qm stop 210; qm set 210 --protection 0; qm destroy 210")
		s.shell("sleep 301") // the bridges forget its address
		require.NoError(t, os.RemoveAll(s.state()))
		require.Contains(t, s.do(0, "apply recover"), "keeps the terms")
		require.NotContains(t, s.guestFile(210), "cores: 2")
		require.Contains(t, s.running(), "210")
		s.do(0, "apply recover_complete")
		require.NotContains(t, s.shell("ls /etc/pve/priv"), "recovery")
	})
}
