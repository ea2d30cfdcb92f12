package upgrade

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// guestEvent is something that happens to guest 100, which a drain sends from pve2 to pve1.
type guestEvent func(*labkit.Target)

func typed(node, script string) guestEvent {
	return func(tgt *labkit.Target) { tgt.Must(node, script) }
}

func crashesOn(node string) guestEvent {
	return func(tgt *labkit.Target) {
		tgt.Fault(lab.Fault{Kind: "guest-crash", Target: node, Value: "100"})
		synctest.Wait() // the fault only sends the signal
	}
}

func noStartOn(nodes ...string) guestEvent {
	return func(tgt *labkit.Target) {
		for _, node := range nodes {
			tgt.Fault(lab.Fault{Kind: "fail", Target: node, Phase: "guest:start", Every: true, Value: "it is broken"})
		}
	}
}

func happen(tgt *labkit.Target, events []guestEvent) {
	for _, e := range events {
		e(tgt)
	}
}

func oneGuest(t *testing.T, kind string, managed bool) *labkit.Target {
	t.Helper()
	tgt, g := drainLab(t, nil), onSAN(100)
	g.Type = kind
	addGuest(t, tgt, "pve2", g)
	if managed {
		tgt.Must("pve1", "ha-manager add 100 --state started")
		tgt.Eventually("pve1", "ha-manager status | grep -q ':100 (pve2, started)'")
	}
	return tgt
}

const restartAndReturn = "containers = \"restart_container\"\nbring_home = \"moved\""

func TestAfterARevertAGuestRunsOrIsNamed(t *testing.T) {
	t.Parallel()
	type events = []guestEvent
	home := []string{"pve2"}
	givenUp := typed("pve1", "until ha-manager status | grep -q ':100 .*error'; do sleep 5; done")
	for name, c := range map[string]struct {
		kind, args    string
		ha            bool
		before, after events // the drain
		drain, revert string // their errors
		runs          []string
	}{
		"no start on the target": {kind: "lxc", before: events{noStartOn("pve1")}, drain: "but is not running there", runs: home},
		"no start anywhere": {
			kind: "lxc", before: events{noStartOn("pve1", "pve2")},
			drain: "but is not running there", revert: "ct 100 (guest100) on pve2 should run",
		},
		"no start at home":          {kind: "lxc", after: events{noStartOn("pve2")}, runs: []string{"pve1"}},
		"a crash":                   {after: events{crashesOn("pve1")}, runs: home},
		"a crash, not to come home": {args: `bring_home = "never"`, after: events{crashesOn("pve1")}, runs: home},
		"a crash after a restart":   {after: events{typed("pve1", "qm stop 100; qm start 100"), crashesOn("pve1")}, runs: home},
		"a crash where it was left": {args: `guests = { "100" = "leave" }`, after: events{crashesOn("pve2")}, runs: home},
		"shut down for the drain":   {args: `guests = { "100" = "shutdown" }`, runs: home},
		"stopped by a person":       {after: events{typed("pve1", "qm shutdown 100")}},
		"stopped and taken home":    {after: events{typed("pve1", "qm stop 100; qm migrate 100 pve2")}},
		"stopped and moved on":      {kind: "lxc", after: events{typed("pve1", "pct stop 100; pct migrate 100 pve3")}},
		"removed":                   {after: events{typed("pve1", "qm stop 100; qm destroy 100")}},
		"HA, stopped by a person":   {ha: true, after: events{typed("pve1", "ha-manager set vm:100 --state disabled; sleep 60")}},
		"HA, in state error": {
			kind: "lxc", ha: true, before: events{noStartOn("pve1", "pve3")}, after: events{givenUp},
			drain: "ct 100 (guest100) does not start on pve1", runs: home,
		},
		"HA, no start anywhere": {
			ha: true, after: events{noStartOn("pve1", "pve2", "pve3"), crashesOn("pve1")},
			revert: "should run, but is down",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := oneGuest(t, c.kind, c.ha)
				if c.args == "" {
					c.args = restartAndReturn
				}
				changes, err := tgt.Plan(drainModule(), c.args)
				require.NoError(t, err)
				happen(tgt, c.before)
				failsWith(t, tgt.Apply(changes), c.drain)
				happen(tgt, c.after)
				failsWith(t, revertWithEngine(tgt, changes), c.revert)
				require.Equal(t, c.runs, tgt.Lab.Guests().Where(100))
			})
		})
	}
}

func failsWith(t *testing.T, err error, text string) {
	t.Helper()
	if text == "" {
		require.NoError(t, err)
		return
	}
	require.ErrorContains(t, err, text)
}

func TestOrdinaryLifeFailsNeitherDrainNorRelease(t *testing.T) {
	t.Parallel()
	for script, runs := range map[string]bool{
		"qm shutdown 100":                               false,
		"qm stop 100; qm migrate 100 pve3":              false,
		"qm stop 100; qm destroy 100":                   false,
		"qm migrate 100 pve3 --online 1":                true,
		"qm reboot 100; sleep 5":                        true,
		"kill $(cat /run/qemu-server/100.pid); sleep 5": true, // a signal is not a power-off from inside
	} {
		for _, moment := range []string{"in the drain", "between", "in the release"} {
			t.Run(script+" "+moment, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					tgt := oneGuest(t, "", false)
					at := func(now string) {
						if now == moment {
							tgt.Must(tgt.Lab.Guests().Where(100)[0], script)
						}
					}
					changes, err := tgt.Plan(drainModule(), restartAndReturn)
					require.NoError(t, err)
					at("in the drain")
					require.NoError(t, tgt.Apply(changes))
					at("between")
					changes, err = tgt.Plan(release(), "")
					require.NoError(t, err)
					at("in the release")
					require.NoError(t, tgt.Apply(changes))
					require.Equal(t, runs, len(tgt.Lab.Guests().Where(100)) == 1)
				})
			})
		}
	}
}

func TestNoGuestFollowsOneThatDidNotStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt, big := oneGuest(t, "lxc", false), onSAN(200)
		big.MemoryMiB = 8192
		addGuest(t, tgt, "pve3", big)
		addGuest(t, tgt, "pve2", onSAN(101))
		noStartOn("pve1")(tgt)
		changes, err := tgt.Plan(drainModule(), restartAndReturn)
		require.NoError(t, err)
		first := make(chan error)
		go func() { first <- tgt.Apply(changes[:2]) }()
		tgt.Eventually("pve2", "grep -q :vzmigrate:100: /var/log/pve/tasks/index && sleep 5")
		require.ErrorContains(t, tgt.Apply(changes[2:]), "not started: the migration of ct 100 (guest100) to pve1 has just failed")
		require.Error(t, <-first)
	})
}

func TestOvercommitHoldsWhenTheGuestMoves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := oneGuest(t, "lxc", false)
		tgt.Must("pve2", "pct set 100 --memory 900000")
		_, err := tgt.Plan(drainModule(), restartAndReturn)
		require.ErrorContains(t, err, "overcommit = true")
		tgt.Converge(drainModule(), restartAndReturn+"\novercommit = true")
	})
}

// returnBeside brings a drained VM home. Just before its migration, a script gets in the way.
func returnBeside(t *testing.T, script, complaint string) (*labkit.Target, error) {
	t.Helper()
	tgt := oneGuest(t, "", false)
	changes, err := tgt.Plan(drainModule(), restartAndReturn)
	require.NoError(t, err)
	require.NoError(t, tgt.Apply(changes))
	changes, err = tgt.Plan(release(), "")
	require.NoError(t, err)
	host := tgt.Lab.Guests().Where(100)[0]
	var met atomic.Bool
	tgt.Lab.Machine(host).BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
		if p.Argv[0] != "qm" && p.Argv[0] != "pvesh" {
			return 0, false
		}
		if !strings.Contains(strings.Join(p.Argv, " "), "migrate") || p.Argv[1] == "get" || met.Swap(true) {
			return 0, false
		}
		tgt.Must(host, script)
		return p.Fail(255, "%s", complaint), true
	})
	tgt.Disturbed = true
	return tgt, tgt.Apply(changes)
}

func TestAGuestThatRebootsOnItsWayHomeArrives(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const complaint = "can't lock file '/var/lock/qemu-server/lock-100.conf' - got timeout"
		tgt, err := returnBeside(t, "qm reboot 100; sleep 5", complaint)
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(tgt.Warnings()), "restarted during its migration")
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
	})
}

func TestAVMThatEndsOnItsWayHomeIsStartedWhereItIs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt, err := returnBeside(t, "kill -9 $(cat /run/qemu-server/100.pid); sleep 8", "migration status error: failed")
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(tgt.Warnings()), "has stopped during its migration")
		require.Len(t, tgt.Lab.Guests().Where(100), 1)
	})
}

func TestAVMThatPowersOffBeforeItsWayHomeStaysOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt, err := returnBeside(t, "echo system_powerdown | qm monitor 100; sleep 8", "migration status error: failed")
		require.NoError(t, err)
		require.Empty(t, tgt.Lab.Guests().Where(100))
	})
}

func TestAGuestThatAnotherTaskLocksOnItsWayHomeStays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt, err := returnBeside(t, "qm set 100 --lock backup", "VM is locked (backup)")
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(tgt.Warnings()), "it is locked (backup)")
	})
	synctest.Test(t, func(t *testing.T) {
		_, err := returnBeside(t, "qm set 100 --lock migrate", "migration problems")
		require.ErrorContains(t, err, "locked (migrate)")
	})
}

func TestAVMThatAnErrorHasPausedIsNotResumedByItsWayHome(t *testing.T) {
	t.Parallel()
	for _, pausedBeforeThePlan := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			tgt := oneGuest(t, "", false)
			changes, err := tgt.Plan(drainModule(), restartAndReturn)
			require.NoError(t, err)
			require.NoError(t, tgt.Apply(changes))
			host := tgt.Lab.Guests().Where(100)[0]
			changes, err = tgt.Plan(release(), "")
			require.NoError(t, err)
			tgt.Fault(lab.Fault{Kind: "guest-io-error", Target: host})
			require.NoError(t, tgt.Sleep(t.Context(), 15*time.Second))
			if pausedBeforeThePlan {
				changes, err = tgt.Plan(release(), "")
				require.NoError(t, err)
			}
			require.NoError(t, tgt.Apply(changes))
			require.Equal(t, "status: io-error\n", tgt.Must(host, "qm status 100"))
			require.Contains(t, fmt.Sprint(tgt.Warnings()), "paused because of an error")
		})
	}
}

func TestAVMThatItsMigrationHasLeftPausedIsNotBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := oneGuest(t, "", false)
		home := tgt.Lab.Guests().Where(100)
		tgt.Converge(drainModule(), restartAndReturn)
		host := tgt.Lab.Guests().Where(100)[0]
		tgt.Must(host, "qm set 100 --lock migrate")
		tgt.Fault(lab.Fault{Kind: "guest-io-error", Target: host})
		changes, err := tgt.Plan(release(), "")
		require.NoError(t, err)
		require.ErrorContains(t, tgt.Apply(changes), "qm unlock 100 && qm resume 100")
		tgt.Must(host, "qm unlock 100; qm resume 100")
		require.NoError(t, tgt.Sleep(t.Context(), 15*time.Second))
		tgt.Converge(release(), "")
		require.Equal(t, home, tgt.Lab.Guests().Where(100))
	})
}
