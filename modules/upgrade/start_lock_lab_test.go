package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// beginBackup returns when the backup has locked guest 100.
const beginBackup = "systemd-run --quiet vzdump 100 --storage local; " +
	"timeout 60 sh -c 'until grep -qs ^lock: /etc/pve/local/*/100.conf; do sleep 0.07; done'"

// labWithContainers has the running containers 100 and 101 on pve2, which start in that order.
func labWithContainers(t *testing.T) *labkit.Target {
	t.Helper()
	tgt := drainLab(t, nil)
	for _, id := range []int{100, 101} {
		spec := onSAN(id)
		spec.Type = "lxc"
		addGuest(t, tgt, "pve2", spec)
	}
	tgt.Must("pve2", "pct set 100 --startup order=1; pct set 101 --startup order=2")
	return tgt
}

// downtimeSink passes the engine's reports of guests to a test's target.
type downtimeSink struct{ tgt *labkit.Target }

func (s downtimeSink) Handle(_ context.Context, e event.Event) error {
	if d, ok := e.Body.(module.Downtime); ok {
		s.tgt.Record(e.Host, gueststart.Report{Guest: d.Guest, Cause: d.Error})
	}
	return nil
}

func (downtimeSink) Close() error { return nil }

// revertWithEngine runs the undos of changes as "pxrun release" does.
func revertWithEngine(tgt *labkit.Target, changes []module.Change) error {
	var pending []event.Pending
	for _, c := range changes {
		if c.Undo != nil {
			stored, err := json.Marshal(c.Undo)
			require.NoError(tgt.TB, err)
			p := event.Pending{ID: c.ID}
			require.NoError(tgt.TB, json.Unmarshal(stored, &p.Undo))
			pending = append(pending, p)
		}
	}
	e := engine.New(engine.Config{
		Bus:  event.NewBus(event.BusConfig{Sinks: []event.Sink{downtimeSink{tgt}}}),
		Dial: labkit.SSH(tgt.TB, tgt.Lab).Dial, CloseGuests: CloseGuests,
	})
	defer e.Close()
	_, err := e.Undo(tgt.TB.Context(), tgt.Site(), pending)
	_, down := e.CloseGuests(tgt.TB.Context(), tgt.Site(), []string{"pve2"})
	return errors.Join(err, down)
}

// startAsClusterStart starts all guests, each as a startup order of its own.
func startAsClusterStart(tgt *labkit.Target, _ []module.Change) (err error) {
	ctx, nodes := tgt.TB.Context(), tgt.Cluster().Nodes
	r := clusterRestore{powerRestoreArgs{StartWithin: startLimit}, nodes, readPowerView(ctx, tgt, nodes, powerReadTimeout)}
	for _, start := range r.queueStarts(&moves.StartQueue{}, r.site.Guests) {
		err = errors.Join(err, r.startStage(ctx, tgt, []*moves.QueuedStart{start}))
	}
	return err
}

func TestAStartWaitsForABackupThatHasJustBegun(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(tgt *labkit.Target, drain []module.Change) error{
		"release":       func(tgt *labkit.Target, _ []module.Change) error { return planAndApply(tgt, release(), "") },
		"undo":          revertWithEngine,
		"cluster start": startAsClusterStart,
		"closing step":  func(tgt *labkit.Target, _ []module.Change) error { return revertWithEngine(tgt, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := labWithContainers(t)
				drain, err := tgt.Plan(drainModule(), `guests = { "100" = "shutdown", "101" = "shutdown" }`)
				require.NoError(t, err)
				require.NoError(t, tgt.Apply(drain))
				var meanwhile sync.WaitGroup
				defer meanwhile.Wait()
				starts := tgt.BeforeFirstStart("pve2", 100, func() {
					tgt.BeginBackup("pve2", 100, "12m")
					meanwhile.Go(func() {
						<-time.After(35 * time.Second)
						assert.Equal(t, []string{"down"}, tgt.StartReports(100))
						assert.NotEmpty(t, tgt.Lab.Guests().Where(101))
					})
				})
				require.NoError(t, start(tgt, drain))
				require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
				require.EqualValues(t, 2, starts.Load())
			})
		})
	}
}

func TestAnUndoOfAnEarlierReleaseWaitsForABackup(t *testing.T) {
	t.Parallel()
	function, err := os.ReadFile("testdata/start-60728455.txt")
	require.NoError(t, err)
	for _, script := range []string{
		`pct status "$1" | grep -q running || pct start "$1"`,
		string(function) + `pct status "$1" | grep -q running || start_guest pct "$1"`,
	} {
		start := func(id string) module.Change {
			return module.Change{ID: "pve2/" + id, Undo: &module.Undo{
				Host: "pve2", Apart: true, Guest: &module.Moved{Guest: "ct " + id, From: "pve2", To: "pve2"},
				Command: transport.Command{Script: script, Argv: []string{id}, Timeout: startLimit},
			}}
		}
		synctest.Test(t, func(t *testing.T) {
			tgt := labWithContainers(t)
			tgt.Must("pve2", "pct stop 100; pct stop 101")
			tgt.BeginBackup("pve2", 100, "12m")
			var meanwhile sync.WaitGroup
			defer meanwhile.Wait()
			meanwhile.Go(func() {
				<-time.After(time.Minute)
				assert.Equal(t, []string{"down"}, tgt.StartReports(100))
				assert.NotEmpty(t, tgt.Lab.Guests().Where(101))
			})
			require.NoError(t, revertWithEngine(tgt, []module.Change{start("101"), start("100")}))
			require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))

			tgt.Must("pve2", "pct stop 100; echo 'lock: backup' >>/etc/pve/lxc/100.conf")
			began := time.Now()
			require.Error(t, revertWithEngine(tgt, []module.Change{start("100")}))
			require.Less(t, time.Since(began), time.Minute, "a stale lock is not waited for")
		})
	}
}

func TestAClusterStartKeepsTheLockOfARunningBackup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labWithContainers(t)
		tgt.Must("pve2", "pct stop 100")
		tgt.BeginBackup("pve2", 100, "2m")
		require.NoError(t, startAsClusterStart(tgt, nil))
		require.Equal(t, []string{"down", "running"}, tgt.StartReports(100))
	})
}

func TestAFailedStartByHAIsReportedWhileHARetries(t *testing.T) {
	t.Parallel()
	t.Run("cluster start", func(t *testing.T) { testFailedHAStart(t, startAsClusterStart) })
	t.Run("closing step", func(t *testing.T) {
		testFailedHAStart(t, func(tgt *labkit.Target, _ []module.Change) error { return closeAfterHAStart(tgt, 100) })
	})
}

func testFailedHAStart(t *testing.T, start func(*labkit.Target, []module.Change) error) {
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve2", "ha-manager add vm:100 --state stopped --max_restart 10; sleep 90; "+
			"sed -i '1i net5: virtio,bridge=gone' /etc/pve/qemu-server/100.conf")
		var meanwhile sync.WaitGroup
		meanwhile.Go(func() {
			tgt.Eventually("pve2", "grep qmstart:100 /var/log/pve/tasks/index | grep -qv OK$")
			<-time.After(20 * time.Second)
			assert.Equal(t, []string{"down"}, tgt.StartReports(100))
			tgt.Must("pve2", "sed -i /^net5/d /etc/pve/qemu-server/100.conf")
		})
		require.NoError(t, start(tgt, nil))
		meanwhile.Wait()
		require.Equal(t, []string{"down", "running"}, tgt.StartReports(100))
	})
}

func TestTheWaitForARemoteDiskLogsInAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 1, nil)
		tgt.Must("pve1", `cd /usr/local/sbin; printf '#!/bin/sh\n[ "$3" = --loginall=automatic ] && touch /dev/lun\n' >iscsiadm; chmod +x iscsiadm`)
		tgt.Must("pve1", awaitScript([]string{mountTest(infra.Mount{Path: "/dev/lun"})}))
	})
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
		starts := tgt.BeforeFirstStart("pve2", 100, func() { tgt.Must("pve2", "qm set 100 --lock rollback") })
		require.True(t, guest.FailedOnLock(planAndApply(tgt, release(), "")))
		require.EqualValues(t, 1, starts.Load())
		tgt.Must("pve2", "qm config 100 | grep '^lock: rollback'")
	})
}

func TestAGuestThatCrashedBeforeItsBackupIsRestarted(t *testing.T) {
	t.Parallel()
	byRelease := func(tgt *labkit.Target, _ []module.Change) error { return planAndApply(tgt, release(), "") }
	for name, c := range map[string]struct {
		kind  string
		start func(tgt *labkit.Target, drain []module.Change) error
	}{
		"container":     {"lxc", byRelease},
		"VM":            {"qemu", byRelease},
		"VM in an undo": {"qemu", revertWithEngine},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt, drain := labAfterMigration(t, c.kind)
				at := tgt.Lab.Guests().Where(100)[0]
				if name == "VM in an undo" { // the undo has a shortcut for the guests of its own node
					tgt.Must(at, "qm migrate 100 pve2 --online")
					at = "pve2"
				}
				tgt.Fault(lab.Fault{Kind: "guest-crash", Target: at, Value: "100"})
				tgt.BeginBackup(at, 100, "12m") // longer than the wait for a busy guest
				require.NoError(t, c.start(tgt, drain[:1]))
				require.NoError(t, tgt.Sleep(t.Context(), 13*time.Minute))
				require.Equal(t, []string{at}, tgt.Lab.Guests().Where(100))
			})
		})
	}
}

// labAfterMigration has drained pve2, and so has migrated guest 100.
func labAfterMigration(t *testing.T, kind string) (tgt *labkit.Target, drain []module.Change) {
	t.Helper()
	tgt = drainLab(t, nil)
	spec := onSAN(100)
	spec.Type = kind
	addGuest(t, tgt, "pve2", spec)
	drain, err := tgt.Plan(drainModule(), `containers = "restart_container"`)
	require.NoError(t, err)
	require.NoError(t, tgt.Apply(drain))
	return tgt, drain
}

func TestAContainerThatItsBackupHasShutDownIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt, _ := labAfterMigration(t, "lxc")
		at := tgt.Lab.Guests().Where(100)[0]
		tgt.Fault(lab.Fault{Kind: "slow", Target: at, Phase: "backup:run", Value: "20m"})
		tgt.Must(at, "systemd-run --quiet vzdump 100 --storage local --mode stop")
		tgt.Eventually(at, "pct status 100 | grep -q stopped")
		require.NoError(t, planAndApply(tgt, release(), ""))
		require.Empty(t, tgt.StartReports(100))
	})
}

func TestHAIsAskedToStartAContainerOnlyAfterItsBackup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labWithContainers(t)
		tgt.Must("pve2", "ha-manager add ct:100 --state stopped; sleep 90")
		tgt.BeginBackup("pve2", 100, "6m")
		require.NoError(t, startAsClusterStart(tgt, nil))
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
		require.Equal(t, []string{"down", "running"}, tgt.StartReports(100))
		tgt.Must("pve2", "! grep vzstart:100 /var/log/pve/tasks/index | grep -v OK$")
	})
}

func TestTheClosingStepReportsALaterHAGuestWhileItWaitsForTheFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		addGuest(t, tgt, "pve2", onSAN(101))
		const forBoth = "for id in 100 101; do "
		tgt.Must("pve2", forBoth+"ha-manager add vm:$id --state stopped --max_restart 10; done; sleep 90")
		tgt.Must("pve2", forBoth+"sed -i '1i net5: virtio,bridge=gone' /etc/pve/qemu-server/$id.conf; done")
		var meanwhile sync.WaitGroup
		defer meanwhile.Wait()
		meanwhile.Go(func() {
			tgt.Eventually("pve2", "grep qmstart:101 /var/log/pve/tasks/index | grep -qv OK$")
			<-time.After(50 * time.Second)
			assert.Equal(t, []string{"down"}, tgt.StartReports(101))
			tgt.Must("pve2", forBoth+"sed -i /^net5/d /etc/pve/qemu-server/$id.conf; done")
		})
		require.NoError(t, closeAfterHAStart(tgt, 100, 101))
		require.Equal(t, []string{"down", "running"}, tgt.StartReports(101))
	})
}

// closeAfterHAStart asks HA to start some VMs of pve2, which pxrun has recorded as running, and runs the closing step.
func closeAfterHAStart(tgt *labkit.Target, ids ...int) error {
	ctx := tgt.TB.Context()
	editFound(ctx, tgt, tgt.WallTime(), func(r *asfound.Record) {
		for _, id := range ids {
			tgt.Must("pve2", fmt.Sprintf("ha-manager set vm:%d --state started", id))
			r.Guests[id] = asfound.Guest{Kind: "vm", Node: "pve2", Found: tgt.WallTime().Unix(), Counted: true}
		}
	})
	return revertWithEngine(tgt, nil)
}
