package upgrade

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestAPowerOffStaysAndACrashIsRepaired(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind, fault  string
		revert, runs bool
	}{
		{"", "guest-poweroff", false, false},
		{"", "guest-poweroff", true, false},
		{"", "guest-kill", false, true},
		{"", "guest-oom", true, true},
		{"lxc", "guest-poweroff", false, false},
		{"lxc", "guest-poweroff", true, false},
		{"lxc", "guest-crash", false, true},
		{"lxc", "guest-kill", true, true},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := oneGuest(t, c.kind, false)
				changes, err := tgt.Plan(drainModule(), restartAndReturn)
				require.NoError(t, err)
				require.NoError(t, tgt.Apply(changes))
				require.NoError(t, tgt.Sleep(t.Context(), time.Minute))
				tgt.Fault(lab.Fault{Kind: c.fault, Target: tgt.Lab.Guests().Where(100)[0], Value: "100"})
				require.NoError(t, tgt.Sleep(t.Context(), 30*time.Second))
				require.Empty(t, tgt.Lab.Guests().Where(100))
				if c.revert {
					require.NoError(t, tryUndos(t, tgt, changes))
				} else {
					tgt.Converge(release(), "")
				}
				require.Equal(t, c.runs, len(tgt.Lab.Guests().Where(100)) == 1)
			})
		})
	}
}

func TestTheBackupOfAStoppedVMIsNoOrder(t *testing.T) {
	t.Parallel()
	for fault, want := range map[string]string{"guest-poweroff": orderStop, "guest-oom": orderStart} {
		synctest.Test(t, func(t *testing.T) {
			tgt := oneGuest(t, "", false)
			tgt.Must("pve2", "qm stop 100 && qm start 100 && sleep 60")
			tgt.Fault(lab.Fault{Kind: fault, Target: "pve2", Value: "100"})
			tgt.Must("pve2", "sleep 60 && vzdump 100 && sleep 60")
			order, err := readLastOrder(t.Context(), tgt, "pve2", 100, 0)
			require.NoError(t, err)
			require.Equal(t, want, order, fault)
		})
	}
}

func TestTheBackupOfAVMThatWentDownWithItsNodeIsNoOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := oneGuest(t, "", false)
		tgt.Must("pve2", "qm stop 100 && qm start 100 && sleep 60")
		tgt.Lab.Machine("pve2").PowerOff()
		tgt.Lab.Machine("pve2").PowerOn()
		require.NoError(t, tgt.Sleep(t.Context(), 5*time.Minute))
		tgt.Eventually("pve2", "vzdump 100 --mode stop && sleep 60")
		order, err := readLastOrder(t.Context(), tgt, "pve2", 100, 0)
		require.NoError(t, err)
		require.Equal(t, orderStart, order)
	})
}

func TestTheShutdownOfABackupIsNoOrder(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ fault, command, want string }{
		{fault: "guest-oom", want: orderStart},
		{fault: "guest-kill", want: orderStart},
		{fault: "guest-poweroff", want: orderStop},
		{command: "qm stop 100", want: orderStop},
		{command: "qm shutdown 100", want: orderStop},
		{command: "qm stop 100 && vzdump 100", want: orderStop},
	} {
		synctest.Test(t, func(t *testing.T) {
			tgt := oneGuest(t, "", false)
			tgt.Must("pve2", "sleep 60 && vzdump 100 --mode stop && sleep 60")
			if c.fault != "" {
				tgt.Fault(lab.Fault{Kind: c.fault, Target: "pve2", Value: "100"})
			}
			tgt.Must("pve2", c.command+"\nsleep 60")
			order, err := readLastOrder(t.Context(), tgt, "pve2", 100, 0)
			require.NoError(t, err)
			require.Equal(t, c.want, order, c)
		})
	}
}

func TestAPowerOffCountsAfterAStartInTheSameSecond(t *testing.T) {
	t.Parallel()
	const logStart = `at=$(journalctl -q -o short-unix UNIT=100.scope | grep Deactivated | cut -d. -f1)
printf 'UPID:pve2:000001AF:00117671:%08X:qmstart:100:root@pam: %08X OK\n' "${at:?}" "$at" >>/var/log/pve/tasks/index`
	synctest.Test(t, func(t *testing.T) {
		tgt := oneGuest(t, "", false)
		tgt.Fault(lab.Fault{Kind: "guest-poweroff", Target: "pve2", Value: "100"})
		tgt.Must("pve2", logStart)

		order, err := readLastOrder(t.Context(), tgt, "pve2", 100, 0)
		require.NoError(t, err)
		require.Equal(t, orderStop, order)

		tgt.Must("pve2", "qm start 100")
		order, err = readLastOrder(t.Context(), tgt, "pve2", 100, 0)
		require.NoError(t, err)
		require.Equal(t, orderStart, order)
	})
}
