package upgrade

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/moves"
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
					require.NoError(t, revertWithEngine(tgt, changes))
				} else {
					tgt.Converge(release(), "")
				}
				require.Equal(t, c.runs, len(tgt.Lab.Guests().Where(100)) == 1)
			})
		})
	}
}

func TestAShutdownThatBeganBeforeTheReturnIsAnOrder(t *testing.T) {
	t.Parallel()
	for _, takes := range []string{"7s", "12s", "16s", "40s"} { // The migration waits ten seconds for the lock of the container.
		t.Run(takes, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := oneGuest(t, "lxc", false)
				tgt.Disturbed = true
				tgt.Converge(drainModule(), restartAndReturn)
				require.NoError(t, tgt.Sleep(t.Context(), time.Minute))
				tgt.Fault(lab.Fault{Kind: "slow", Value: takes, Phase: "guest:stop"})
				tgt.Must("pve1", "systemd-run --quiet pct shutdown 100; sleep 5")
				require.NotEmpty(t, tgt.Lab.Guests().Where(100))

				require.NoError(t, planAndApply(tgt, release(), ""))
				require.NoError(t, tgt.Sleep(t.Context(), time.Minute))
				require.Empty(t, tgt.Lab.Guests().Where(100))
			})
		})
	}
}

func TestTheBackupOfAStoppedVMIsNoOrder(t *testing.T) {
	t.Parallel()
	for fault, want := range map[string]asfound.Cause{"guest-poweroff": asfound.PowerOff, "guest-oom": asfound.Crash} {
		synctest.Test(t, func(t *testing.T) {
			tgt := oneGuest(t, "", false)
			tgt.Must("pve2", "qm stop 100 && qm start 100 && sleep 60")
			tgt.Fault(lab.Fault{Kind: fault, Target: "pve2", Value: "100"})
			tgt.Must("pve2", "sleep 60 && vzdump 100 && sleep 60")
			require.Equal(t, want, causeOfStop(t, tgt), fault)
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
		require.Equal(t, asfound.NodeDown, causeOfStop(t, tgt))
	})
}

func TestTheShutdownOfABackupIsNoOrder(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fault, command string
		want           asfound.Cause
	}{
		{fault: "guest-oom", want: asfound.Crash},
		{fault: "guest-kill", want: asfound.Crash},
		{fault: "guest-poweroff", want: asfound.PowerOff},
		{command: "qm stop 100", want: asfound.Person},
		{command: "qm shutdown 100", want: asfound.Person},
		{command: "qm stop 100 && vzdump 100", want: asfound.Person},
	} {
		synctest.Test(t, func(t *testing.T) {
			tgt := oneGuest(t, "", false)
			tgt.Must("pve2", "sleep 60 && vzdump 100 --mode stop && sleep 60")
			if c.fault != "" {
				tgt.Fault(lab.Fault{Kind: c.fault, Target: "pve2", Value: "100"})
			}
			tgt.Must("pve2", c.command+"\nsleep 60")
			require.Equal(t, c.want, causeOfStop(t, tgt), c)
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
		tgt.Must("pve2", "sleep 2; "+logStart)

		require.Equal(t, asfound.PowerOff, causeOfStop(t, tgt))

		tgt.Must("pve2", "qm start 100")
		require.Empty(t, causeOfStop(t, tgt))
	})
}

// causeOfStop says why guest 100, which has always been on pve2, does not run.
func causeOfStop(t *testing.T, tgt *labkit.Target) asfound.Cause {
	t.Helper()
	site, err := moves.Again(t.Context(), tgt, "pve1", "pve2")
	require.NoError(t, err)
	g, _ := site.Guest(100)
	return judgeSince(t.Context(), tgt, site, g, "pve2", site.Now.Add(-tgt.Lab.Clock().Elapsed()).Unix()+1).Cause
}

func TestOnlyTheBulkStopOfAShutdownIsNobodysOrder(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]asfound.Cause{
		"pvesh create /nodes/localhost/stopall":                               asfound.Person,
		"systemctl reboot":                                                    asfound.NodeDown,
		"qm shutdown 100; systemctl reboot":                                   asfound.Person,
		"pvesh create /nodes/localhost/stopall; sleep 1000; systemctl reboot": asfound.Person,
	} {
		synctest.Test(t, func(t *testing.T) {
			tgt := oneGuest(t, "", false)
			tgt.Must("pve2", "sleep 5; systemd-run --quiet sh -c '"+script+"'")
			require.NoError(t, tgt.Sleep(t.Context(), 30*time.Minute))
			require.Equal(t, want, causeOfStop(t, tgt), script)
		})
	}
}
