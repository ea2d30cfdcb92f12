package upgrade

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestHowLongAgoAGuestWasStarted(t *testing.T) {
	const now = 1_800_000_000
	task := func(kind string, began int, end string) string {
		return fmt.Sprintf("\nUPID:pve1:000004D2:0001E240:%08X:%s:100:root@pam: %s", now-began, kind, end)
	}
	ended := func(ago int, result string) string { return fmt.Sprintf("1 %08X %s", now-ago, result) }
	for name, c := range map[string]struct {
		tasks string
		want  map[int]time.Duration
	}{
		"none":             {"", map[int]time.Duration{}},
		"it goes on":       {task("qmstart", 3, "0"), map[int]time.Duration{100: 0}},
		"a crash left it":  {task("qmstart", 3000, "0"), map[int]time.Duration{}},
		"a reboot's gap":   {task("qmstart", 900, ended(899, "OK")) + task("qmreboot", 20, ended(1, "OK")), map[int]time.Duration{100: time.Second}},
		"with warnings":    {task("vzstart", 9, ended(5, "WARNINGS: 1")), map[int]time.Duration{100: 5 * time.Second}},
		"it failed":        {task("qmstart", 3, ended(1, "start failed")), map[int]time.Duration{}},
		"a line is broken": {"\nUPID:pve1", map[int]time.Duration{}},
	} {
		require.Equal(t, c.want, startAges(fmt.Sprint(now)+c.tasks), name)
	}
}

func TestAGuestThatRebootsIsNotTakenForStopped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve2", "qm reboot 100")
		require.Empty(t, tgt.Lab.Guests().Where(100), "the gap of its reboot")
		w, err := readClusterAfterStarts(t.Context(), tgt, "pve2", nil)
		require.NoError(t, err)
		g, _ := w.Guest(100)
		runs, _ := w.Runs(g)
		require.True(t, runs)
	})
}

func TestAShutdownOutlastsTheLocksOfOtherTasks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		w, err := look(t.Context(), tgt, "pve2", nil)
		require.NoError(t, err)
		g, _ := w.Guest(100)
		const busy = "can't lock file '/var/lock/qemu-server/lock-100.conf' - got timeout"
		e := emptying{node: "pve2", w: w, args: drainArgs{Shutdown: time.Minute}}
		require.NoError(t, e.shutDown(t.Context(), &earlierJobs{Target: tgt, failures: []string{busy, busy, "VM is locked (backup)"}}, g))
		require.Empty(t, tgt.Lab.Guests().Where(100))
	})
}

func TestNoGuestIsDownWhileTheDrainWaitsForALateBackup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lock  func(*labkit.Target)
		waits bool
	}{
		"a running backup":      {func(tgt *labkit.Target) { tgt.BeginBackup("pve2", 101, "3m") }, true},
		"a lock without a task": {func(tgt *labkit.Target) { tgt.Must("pve2", "qm set 101 --lock backup") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := drainLab(t, nil)
				addGuest(t, tgt, "pve2", onSAN(100))
				addGuest(t, tgt, "pve2", onSAN(101))
				tgt.Must("pve2", "pvesm status --storage local || pvesm add dir local --path /var/lib/vz --content backup")
				w, err := look(t.Context(), tgt, "pve2", nil)
				require.NoError(t, err)
				g, _ := w.Guest(100)
				stop := emptying{node: "pve2", w: w, args: drainArgs{Shutdown: time.Minute}}.stopAfterUnlocks(g, nil)
				c.lock(tgt)
				began := tgt.Lab.Clock().Elapsed()
				require.NoError(t, stop.Apply(t.Context(), tgt))
				outages := tgt.Lab.Guests().Outages()
				require.Len(t, outages, 1)
				require.Equal(t, c.waits, outages[0].Start-began > 3*time.Minute)
			})
		})
	}
}

func TestOnlyAGuestThatWasBootingGetsASecondShutdown(t *testing.T) {
	t.Parallel()
	const ignored = "VM quit/powerdown failed - got timeout"
	for name, c := range map[string]struct {
		said    string
		age     time.Duration
		another bool
	}{
		"it was booting":      {said: ignored, another: true},
		"as pct says it":      {said: "container did not stop", another: true},
		"it has run for long": {said: ignored, age: 4 * time.Minute},
		"it was never asked":  {said: "it was put under HA in the meantime"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := drainLab(t, nil)
				addGuest(t, tgt, "pve2", onSAN(100))
				tgt.Must("pve2", "qm stop 100 && qm start 100")
				require.NoError(t, tgt.Sleep(t.Context(), c.age))
				w, err := look(t.Context(), tgt, "pve2", nil)
				require.NoError(t, err)
				g, _ := w.Guest(100)
				e := emptying{node: "pve2", w: w, args: drainArgs{Shutdown: time.Minute}}
				err = e.shutDown(t.Context(), &earlierJobs{Target: tgt, failures: []string{c.said}}, g)
				require.Equal(t, c.another, err == nil, err)
				require.Equal(t, c.another, len(tgt.Lab.Guests().Where(100)) == 0)
			})
		})
	}
}

// The backup of a stopped VM runs a QEMU without its guest.
func TestTheQEMUOfABackupIsNoRunningGuest(t *testing.T) {
	t.Parallel()
	const backUp = beginBackup + "; sleep 0.001" // QEMU starts at the instant of the lock
	for name, c := range map[string]struct {
		ran             bool
		policy          string
		before, between string
		accepted        []string
	}{
		"before a move":        {before: backUp},
		"before a shutdown":    {before: backUp, policy: `guests = { "100" = "shutdown" }`},
		"the task is accepted": {before: backUp, policy: `guests = { "100" = "leave" }`, accepted: []string{"busy:pve2:vzdump"}},
		"before the start":     {ran: true, between: backUp, policy: `guests = { "100" = "shutdown" }`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := drainLab(t, nil)
				vm := onSAN(100)
				vm.Running = c.ran
				addGuest(t, tgt, "pve2", vm)
				tgt.Must("pve2", c.before)
				tgt.Accepted = c.accepted
				tgt.Converge(drainModule(), c.policy)
				require.NoError(t, tgt.Sleep(t.Context(), time.Minute))
				back, err := tgt.Plan(release(), "")
				require.NoError(t, err)
				tgt.Must("pve2", c.between)
				require.NoError(t, tgt.Apply(back))
				require.NoError(t, tgt.Sleep(t.Context(), time.Minute))
				require.Equal(t, c.ran, len(tgt.Lab.Guests().Where(100)) > 0)
			})
		})
	}
}
