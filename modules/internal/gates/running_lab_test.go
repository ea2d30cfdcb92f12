package gates_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

func TestRunningGuestsAreThoseThatProxmoxCounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 1, nil)
		for id, kind := range map[int]string{100: "qemu", 101: "qemu", 102: "qemu", 200: "lxc", 201: "lxc", 202: "lxc"} {
			require.NoError(t, tgt.Lab.AddGuest(t.Context(), "pve1", labguest.Spec{ID: id, Type: kind, Running: true}))
		}
		for name, program := range map[string]string{"-1": "kvm", "103": "qemu-system-aarch64", "qsd-104": "qemu-storage-daemon", "105.swtpm": "swtpm"} {
			process, ok := tgt.Lab.Machine("pve1").Spawn([]string{"/usr/bin/" + program, "-pidfile", "/var/run/qemu-server/" + name + ".pid"}, func(machine.Signal) {})
			require.True(t, ok)
			tgt.Must("pve1", fmt.Sprintf("echo %d >/run/qemu-server/%s.pid", process.PID(), name))
		}
		tgt.Must("pve1", `set -e
cd /run/qemu-server
kill -9 $(cat 101.pid 102.pid) $(pgrep -f '^/usr/bin/lxc-start -F -n 201')
cp 100.pid 102.pid           # the process ID was reused
rmdir /sys/fs/cgroup/lxc/202 # as with cgroup v1`)
		tgt.Eventually("pve1", "pct status 201 | grep -q stopped && qm status 101 | grep -q stopped && test -d /sys/fs/cgroup/lxc/201")

		facts := gates.Read(t.Context(), tgt, "pve1", gates.ReadOptions{})
		require.NoError(t, facts.RunningErr)
		require.Equal(t, map[int]guest.Kind{100: guest.VM, 103: guest.VM, 200: guest.CT, 202: guest.CT}, facts.Running)

		tgt.Lab.Machine("pve1").ProcFile("/net/unix", func() []byte { return nil })
		_, err := guest.ReadRunning(t.Context(), "pve1", tgt.Conns["pve1"])
		require.EqualError(t, err, "pve1: cannot determine which guests are running")
	})
}

func TestAFleetingGuestProcessDoesNotCloseTheGate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 1, nil)
		var gone atomic.Bool
		tgt.Lab.Machine("pve1").ProcFile("/net/unix", func() []byte {
			if gone.Swap(true) {
				return []byte("Num Path\n")
			}
			return []byte("Num Path\n0: @/var/lib/lxc/200/command\n")
		})
		refusals, waited, err := gates.Check(t.Context(), tgt, "pve1", gates.Options{Gate: "restart pve1", Empty: true, Settle: time.Hour})
		require.NoError(t, err)
		require.Empty(t, refusals)
		require.True(t, waited)
	})
}
