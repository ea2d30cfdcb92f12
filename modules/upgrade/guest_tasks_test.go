package upgrade

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestAContainerWhoseInitWasKilledDidNotPowerOff(t *testing.T) {
	const (
		node    = "id=108 since=900 journal=$1\ntimeout() { echo \"$journal\"; }\n"
		started = "1000.1 pve1 systemd[1]: Started pve-container@108.service - PVE LXC Container: 108.\n"
		kill    = " pve1 kernel: oom-kill:constraint=CONSTRAINT_MEMCG,task_memcg=/lxc/"
		ended   = "\n2000.1 pve1 systemd[1]: pve-container@108.service: Deactivated successfully."
	)
	for line, poweredOff := range map[string]bool{
		"": true,
		"1998.5" + kill + "108/ns/init.scope,task=systemd": false,
		"1998.5" + kill + "108,task=init":                  false,
		"1998.5" + kill + "1080/ns,task=init":              true,
		"1500.5" + kill + "108/ns/system.slice,task=java":  true,
	} {
		script := node + strings.Replace(tasksFile, "/var/log/pve/tasks", t.TempDir(), 1)
		r, err := testkit.NewLocal(t).Run(t.Context(), transport.Command{Script: script, Argv: []string{started + line + ended}})
		require.NoError(t, err)
		require.Equal(t, poweredOff, strings.Contains(r.Out(), ":poweroff:108:"), line)
	}
}
