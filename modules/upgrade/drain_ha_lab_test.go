package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// onDrainLab runs a test on drainLab in simulated time.
func onDrainLab(t *testing.T, test func(*testing.T, *labkit.Target)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, drainLab(t, nil)) })
}

// addHAGuest puts a running guest on pve2 under HA.
func addHAGuest(t *testing.T, tgt *labkit.Target, kind string, id int) {
	t.Helper()
	spec := onSAN(id)
	if kind == "ct" {
		spec.Type = "lxc"
	}
	addGuest(t, tgt, "pve2", spec)
	tgt.Must("pve1", fmt.Sprintf("ha-manager add %s:%d --state started", kind, id))
	tgt.Eventually("pve1", fmt.Sprintf("ha-manager status | grep -q '%s:%d (pve2, started)'", kind, id))
}

func planDrain(t *testing.T, tgt *labkit.Target, args string) []module.Change {
	t.Helper()
	changes, err := tgt.Plan(drainModule(), args)
	require.NoError(t, err)
	return changes
}

func applyDrain(t *testing.T, tgt *labkit.Target, args string) []module.Change {
	t.Helper()
	changes := planDrain(t, tgt, args)
	require.NoError(t, tgt.Apply(changes))
	return changes
}

// revertAll runs the undos of changes as pxrun release does.
func revertAll(t *testing.T, tgt *labkit.Target, changes []module.Change) {
	t.Helper()
	for _, c := range slices.Backward(changes) {
		if c.Undo != nil {
			r, err := tgt.Conns[c.Undo.Host].Run(t.Context(), c.Undo.Command)
			require.NoError(t, err)
			require.Zero(t, r.Exit, "%s: %s", c.Undo.Summary, r.Stderr)
		}
	}
}

func haResources(tgt *labkit.Target) string { return tgt.Must("pve1", "cat /etc/pve/ha/resources.cfg") }

func TestHAGuestIsNeverStoppedHard(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"vm", "ct"} {
		t.Run(kind, func(t *testing.T) {
			onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
				addHAGuest(t, tgt, kind, 100)
				before := haResources(tgt)
				tgt.Fault(lab.Fault{Kind: "guest-deaf", Value: "100"})
				changes := planDrain(t, tgt, "guests = { 100 = \"shutdown\" }\nshutdown_timeout = \"90s\"")
				require.ErrorContains(t, tgt.Apply(changes), "the guest is still running, and pxrun never forces a stop")
				require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))

				_, err := tgt.Plan(drainModule(), `containers = "restart_container"`)
				require.ErrorContains(t, err, "pxrun release pve2", "it must not be moved past its HA rules")
				course, err := drainer{nobody, nobody}.roll(t.Context(), tgt, module.Roll{Planning: true, Hosts: []module.RollHost{{Name: "pve2"}}})
				require.NoError(t, err)
				require.ErrorContains(t, course.Refusals, "pxrun release pve2")

				revertAll(t, tgt, changes)
				require.Equal(t, before, haResources(tgt))
			})
		})
	}
}

func TestHAGuestsThatStayDoNotHoldUpTheLRM(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		for id := 100; id <= 102; id++ {
			addHAGuest(t, tgt, "vm", id)
		}
		tgt.Must("pve1", "ha-manager rules add node-affinity pin --resources vm:100 --nodes pve2 --strict 1")
		tgt.Converge(drainModule(), "policy = \"leave\"\nguests = { 101 = \"shutdown\", 102 = \"shutdown\" }")
		tgt.Must("pve2", "timeout 120 systemctl restart pve-ha-lrm")
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
		require.Empty(t, tgt.Lab.Guests().Where(101))

		tgt.Must("pve1", "ha-manager set vm:102 --state disabled")
		tgt.Converge(release(), "")
		require.Equal(t, 2, strings.Count(haResources(tgt), "state started"))
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(101))
		require.Empty(t, tgt.Lab.Guests().Where(102), "an administrator has disabled it")
	})
}

// Earlier versions had the HA manager stop the guest.
func TestHAGuestOfAnOldLedgerIsStarted(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addHAGuest(t, tgt, "vm", 100)
		tgt.Must("pve2", `mkdir -p /var/lib/pxrun && cd /var/lib/pxrun && date +%s >stopped-vm:100 && ha-manager set vm:100 --state stopped
echo '{"run":"old","node":"pve2","since":1,"home":"never","guests":[{"sid":"vm:100","guest":"vm 100","fate":"stopped","state":"started"}]}' >rolling.json`)
		tgt.Eventually("pve1", "ha-manager status | grep -q 'vm:100 (pve2, stopped)'")
		tgt.Converge(release(), "")
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
	})
}

func TestHAGuestThatFailsToMoveEndsTheDrain(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addHAGuest(t, tgt, "vm", 100)
		tgt.Fault(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:100", Every: true})
		require.ErrorContains(t, tgt.Apply(planDrain(t, tgt, "")), "failed 3 times to migrate vm:100")
	})
}

func TestHAGuestsThatDoNotReturnAreNotWaitedFor(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addHAGuest(t, tgt, "vm", 100)
		addHAGuest(t, tgt, "vm", 101)
		tgt.Must("pve1", "ha-manager set vm:100 --failback 0 && ha-manager rules add node-affinity home --resources vm:101 --nodes pve2")
		tgt.Converge(drainModule(), "")
		tgt.Fault(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:101", Every: true})
		began := tgt.Lab.Clock().Elapsed()
		tgt.Converge(release(), "")
		require.Less(t, tgt.Lab.Clock().Elapsed()-began, 5*time.Minute, "simulated time")
		warnings := strings.Join(tgt.Warnings(), "\n")
		require.Contains(t, warnings, "vm:101")
		require.NotContains(t, warnings, "vm:100", "it stays as it is configured to")
	})
}

func TestRevertedDrainLeavesTheNodeAsItWas(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addHAGuest(t, tgt, "ct", 100)
		addGuest(t, tgt, "pve2", onSAN(101))
		addGuest(t, tgt, "pve2", onSAN(102))
		tgt.Must("pve1", "ha-manager add vm:102 --state ignored")
		tgt.Rolls = &module.Block{Name: "nodes"}
		changes := applyDrain(t, tgt, `containers = "restart_container"`)

		args := testkit.Args(t, drainModule(), "containers = \"restart_container\"\nbring_home = \"moved\"")
		resumed, err := drainer{nobody, nobody}.roll(t.Context(), tgt, module.Roll{Planning: true, Hosts: []module.RollHost{{Name: "pve2", Args: args}}})
		require.NoError(t, err)
		require.Empty(t, resumed.Refusals)
		require.Contains(t, resumed.Showing.Lead[0], "3 migrations", "the plan of a resume knows who comes home")

		require.NoError(t, revertWithEngine(tgt, changes))
		require.NotContains(t, tgt.Must("pve1", "ha-manager status"), "maintenance")
		for id := 100; id <= 102; id++ {
			require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(id), id)
		}
		require.Contains(t, strings.Join(testkit.Summaries(changes), "\n"), "restarted by the migration: ct 100 (guest100)")
	})
}

func TestRevertedDrainsOfOneNodeInAnyOrder(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		for id := 200; id <= 201; id++ {
			addGuest(t, tgt, "pve2", labguest.Spec{ID: id, Type: "lxc", Running: true})
		}
		for _, first := range []int{1, 0} {
			tgt.Must("pve2", "pct stop 201")
			tgt.RunID = "one"
			runs := [][]module.Change{applyDrain(t, tgt, `containers = "shutdown"`)}
			tgt.Must("pve2", "pct start 201")
			tgt.RunID = "two"
			runs = append(runs, applyDrain(t, tgt, `containers = "shutdown"`))

			revertAll(t, tgt, runs[first])
			tgt.Must("pve2", "test -e "+ledgerFile)
			revertAll(t, tgt, runs[1-first])
			require.Equal(t, 2, strings.Count(tgt.Must("pve2", "pct list"), "running"))
			require.Equal(t, "ran.json\n", tgt.Must("pve2", "ls "+notesDir))
		}
	})
}

func TestBlockIsProvedWithEachHostsArguments(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", labguest.Spec{ID: 200, Type: "lxc", Running: true})
		refusals := func(pve2, pve3 string) module.Refusals {
			course, err := drainer{nobody, nobody}.roll(t.Context(), tgt, module.Roll{Planning: true, MaxUnavailable: 1, Hosts: []module.RollHost{
				{Name: "pve2", Args: testkit.Args(t, drainModule(), pve2)}, {Name: "pve3", Args: testkit.Args(t, drainModule(), pve3)},
			}})
			require.NoError(t, err)
			return course.Refusals
		}
		require.Empty(t, refusals(`containers = "shutdown"`, ""))
		require.NotEmpty(t, refusals("", `containers = "shutdown"`))
	})
}

func TestHAGuestOnAnotherTargetInvalidatesTheMoves(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addHAGuest(t, tgt, "ct", 100)
		addGuest(t, tgt, "pve2", onSAN(101))
		tgt.Must("pve1", "ha-manager rules add node-affinity next --resources ct:100 --nodes pve2:2,pve1:1")
		for _, to := range []string{"pve1", "pve3"} {
			changes := planDrain(t, tgt, `containers = "restart_container"`)[:2]
			tgt.Must("pve1", "ha-manager rules set node-affinity next --resources ct:100 --nodes pve2:2,"+to+":1")
			require.NoError(t, tgt.Apply(changes))
			require.Equal(t, to != "pve1", changes[1].Invalidates())
			tgt.Converge(release(), "")
		}
		require.Len(t, records[module.Downtime](tgt), 4, "the container stops on each way, out and back")
	})
}

func TestHAGuestInABackupIsWaitedFor(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addHAGuest(t, tgt, "vm", 100)
		changes := planDrain(t, tgt, "")
		tgt.Fault(lab.Fault{Kind: "guest-lock", Target: "pve2", Value: "100:backup"})
		tgt.Must("pve2", "systemd-run --quiet /bin/sh -c 'sleep 150; qm unlock 100'")
		require.NoError(t, tgt.Apply(changes))
		require.NotContains(t, tgt.Lab.Guests().Where(100), "pve2")
	})
}
