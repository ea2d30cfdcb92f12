package kinds_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestALineWaitsForTheGuestsNextStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 2)
		defer s.close()
		const waits = "guest 300 still runs with its old configuration, so the changed"
		apply := func(line string) string {
			s.declare(`task "line" "l" {
  hosts = [cluster.lab.pve2]
  path  = "/etc/pve/nodes/pve1/qemu-server/300.conf"
  line  = "` + line + `"
}`)
			return s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		}
		s.shell("qm create 300 --memory 128; qm start 300")
		require.NotContains(t, apply("onboot: 1"), waits)
		require.Contains(t, apply("args: -no-hpet"), waits)
		require.Contains(t, apply("args: -no-hpet"), waits)
		s.shell("qm stop 300; qm start 300")
		require.NotContains(t, apply("args: -no-hpet"), waits)
	})
}
