package upgrade

import (
	"fmt"
	"os"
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
		script := node + strings.Replace(listTasksScript, "/var/log/pve/tasks", t.TempDir(), 1)
		r, err := testkit.NewLocal(t).Run(t.Context(), transport.Command{Script: script, Argv: []string{started + line + ended}})
		require.NoError(t, err)
		require.Equal(t, poweredOff, strings.Contains(r.Out(), ":poweroff:108:"), line)
	}
}

func TestAContainersLifeIsMeasuredByTheMonotonicClock(t *testing.T) {
	const (
		node = `id=108 since=900 text=$1 json=$2
timeout() { case $* in *json*) echo "$json" ;; *) echo "$text" ;; esac; }
`
		text = `1000.1 pve1 systemd[1]: Started pve-container@108.service
%d.7 pve1 systemd[1]: pve-container@108.service: Deactivated successfully.`
		json = `{"MESSAGE":"Started pve-container@108.service","__MONOTONIC_TIMESTAMP":"9000000000"}
{"__MONOTONIC_TIMESTAMP":"%d000000","MESSAGE":"pve-container@108.service: Deactivated successfully."}`
		start = "UPID:pve1:0000058E:00D1DA45:000003E8:vzstart:108:root@pam: 000003E8 "
	)
	for _, c := range []struct {
		byClock, lived int
		result         string
		poweredOff     bool
	}{
		{0, 60, "OK", true},
		{60, 2, "OK", false},
		{0, 60, "startup failed", false},
	} {
		tasks := t.TempDir()
		require.NoError(t, os.WriteFile(tasks+"/index", []byte(start+c.result+"\n"), 0o600))
		r, err := testkit.NewLocal(t).Run(t.Context(), transport.Command{
			Script: node + strings.Replace(listTasksScript, "/var/log/pve/tasks", tasks, 1),
			Argv:   []string{fmt.Sprintf(text, 1000+c.byClock), fmt.Sprintf(json, 9000+c.lived)},
		})
		require.NoError(t, err)
		require.Equal(t, c.poweredOff, strings.Contains(r.Out(), ":poweroff:108:"), c)
	}
}
