package upgrade

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// beginBackup returns when the backup has locked guest 100.
const beginBackup = "systemd-run --quiet vzdump 100 --storage local; " +
	"timeout 60 sh -c 'until grep -qs ^lock: /etc/pve/local/*/100.conf; do sleep 0.07; done'"

// beforeFirstStart runs a script after all of pxrun's checks, just before guest 100 is started.
func beforeFirstStart(tgt *labkit.Target, script string) (starts *atomic.Int32) {
	starts = new(atomic.Int32)
	tgt.Lab.Machine("pve2").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
		if slices.Equal(p.Args(), []string{"start", "100"}) && starts.Add(1) == 1 {
			tgt.Must("pve2", script)
		}
		return 0, false
	})
	return starts
}

func TestAStartWaitsForABackupThatHasJustBegun(t *testing.T) {
	t.Parallel()
	container := guest.Guest{ID: 100, Kind: guest.CT, Node: "pve2"}
	script := func(text string, args ...string) func(*labkit.Target) error {
		return func(tgt *labkit.Target) error {
			return runOn(tgt.TB.Context(), tgt, "pve2", "start", transport.Command{Script: text, Argv: args, Mutates: true, Timeout: time.Hour})
		}
	}
	reboot, rebootArgs := guest.Shutdown{Timeout: time.Minute}.Command(container, "restart")
	for name, start := range map[string]func(*labkit.Target) error{
		"release": func(tgt *labkit.Target) error { return planAndApply(tgt, release(), "") },
		"release, long backup": func(tgt *labkit.Target) error {
			tgt.Fault(lab.Fault{Kind: "slow", Target: "pve2", Phase: "backup:run", Value: "15m"})
			return planAndApply(tgt, release(), "")
		},
		"after a crash": func(tgt *labkit.Target) error { return startAgain(tgt.TB.Context(), tgt, container, startLimit, nil) },
		"undo":          script(startScript, emptying{node: "pve2"}.startArgs(container)...),
		"rescue":        script(reviveScript + "since=9999999999; revive ct:100 pve2"),
		"cluster start": script(startOnceScript, "pct", "100", "ct:100", ""),
		"reboot":        script(reboot, rebootArgs...),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := drainLab(t, nil)
				spec := onSAN(100)
				spec.Type = "lxc"
				addGuest(t, tgt, "pve2", spec)
				tgt.Converge(drainModule(), `guests = { "100" = "shutdown" }`)
				starts := beforeFirstStart(tgt, beginBackup)
				require.NoError(t, start(tgt))
				require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
				require.EqualValues(t, 2, starts.Load())
			})
		})
	}
}

func TestAVMStartsOnceItsBackupRunsQEMU(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Converge(drainModule(), `guests = { "100" = "shutdown" }`)
		// The lab has no time between the lock and QEMU, so the fault stands for a start in that gap.
		tgt.Must("pve2", beginBackup+"; sleep 0.001")
		tgt.Fault(lab.Fault{Kind: "fail", Target: "pve2", Match: "^qm start 100", Value: "VM is locked (backup)"})
		require.NoError(t, planAndApply(tgt, release(), ""))
		require.NoError(t, tgt.Sleep(t.Context(), time.Minute))
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
	})
}

func TestAStartLeavesALockWithoutATask(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Converge(drainModule(), `guests = { "100" = "shutdown" }`)
		starts := beforeFirstStart(tgt, "qm set 100 --lock rollback")
		require.True(t, guest.FailedOnLock(planAndApply(tgt, release(), "")))
		require.EqualValues(t, 1, starts.Load())
		tgt.Must("pve2", "qm config 100 | grep '^lock: rollback'")
	})
}
