package upgrade

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

// drainLab is a formed cluster of three nodes with a shared storage; pve2 is drained.
func drainLab(t *testing.T, change func(*lab.Spec)) *labkit.Target {
	t.Helper()
	tgt := labkit.New(t, 3, func(s *lab.Spec) {
		s.Hosts = append(s.Hosts, lab.HostSpec{Name: "nas", Address: "192.0.2.90", Exports: []storage.Export{{Kind: "nfs", Name: "/srv/san"}}})
		if change != nil {
			change(s)
		}
	})
	tgt.Form()
	tgt.Must("pve1", "pvesm add nfs san --server 192.0.2.90 --export /srv/san --content images,rootdir")
	tgt.Of = tgt.All[1]
	tgt.All = tgt.All[1:2]
	return tgt
}

func addGuest(t *testing.T, tgt *labkit.Target, node string, s labguest.Spec) {
	t.Helper()
	require.NoError(t, tgt.Lab.AddGuest(t.Context(), node, s))
}

func onSAN(id int) labguest.Spec {
	return labguest.Spec{ID: id, Running: true, MemoryMiB: 1024, Disks: []labguest.Disk{{Storage: "san", SizeGiB: 4}}}
}

func drainModule() module.Module { return drain(nobody, nobody) }

func records[R module.Record](tgt *labkit.Target) []R {
	var out []R
	for _, r := range tgt.Records() {
		if r, ok := r.(R); ok {
			out = append(out, r)
		}
	}
	return out
}

// earlierJobs answers the first jobs without running them: with these failures, or with success for "".
type earlierJobs struct {
	*labkit.Target
	failures []string
}

func (e *earlierJobs) Detach(ctx context.Context, host string, j module.Job) (transport.Result, error) {
	if len(e.failures) == 0 {
		return e.Target.Detach(ctx, host, j)
	}
	said := e.failures[0]
	e.failures = e.failures[1:]
	return transport.Result{Stderr: []byte(said), Exit: min(len(said), 1)}, nil
}

func TestAShutdownOfThePastDoesNotCount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		w, err := look(t.Context(), tgt, "pve2", nil)
		require.NoError(t, err)
		g, _ := w.Guest(100)
		e := emptying{node: "pve2", w: w, args: drainArgs{Shutdown: time.Minute}}
		require.NoError(t, e.shutDown(t.Context(), &earlierJobs{Target: tgt, failures: []string{""}}, g))
		require.Empty(t, tgt.Lab.Guests().Where(100))
	})
}

func TestDrainAndRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		addGuest(t, tgt, "pve2", labguest.Spec{ID: 101, Type: "lxc", Running: true, MemoryMiB: 512, Disks: []labguest.Disk{{Storage: "san", SizeGiB: 1}}})
		addGuest(t, tgt, "pve2", labguest.Spec{ID: 102, Name: "pinned", Running: true, MemoryMiB: 512, Options: map[string]string{"hostpci0": "0000:01:00.0"}})
		addGuest(t, tgt, "pve2", onSAN(103))
		stopped := onSAN(104)
		stopped.Running = false
		addGuest(t, tgt, "pve2", stopped)
		tgt.Must("pve1", "ha-manager add vm:103 --state started")
		tgt.Eventually("pve1", "ha-manager status | grep -q 'vm:103 (pve2, started)'")

		_, err := tgt.Plan(drainModule(), "")
		require.ErrorContains(t, err, "vm 102 (pinned): it uses local devices: hostpci0")
		require.ErrorContains(t, err, "ct 101 (guest101): running containers cannot be migrated live")

		const policy = "policy = \"shutdown\"\ncontainers = \"restart_container\"\nbring_home = \"moved\""
		made := tgt.Converge(drainModule(), policy)
		require.Contains(t, made, "enable maintenance mode on pve2, and wait for its HA guests to migrate")
		require.Equal(t, "shut down vm 102 (pinned) until pve2 is back", made[len(made)-1], "it is away for no longer than it must")
		require.Empty(t, tgt.Must("pve2", "ls /run/qemu-server/*.pid /sys/fs/cgroup/lxc/[0-9]* 2>/dev/null || true"))
		for _, id := range []int{100, 101, 103} {
			require.Len(t, tgt.Lab.Guests().Where(id), 1, "%d", id)
			require.NotContains(t, tgt.Lab.Guests().Where(id), "pve2")
		}
		require.Len(t, records[module.Moved](tgt), 3)

		ways := map[string]string{}
		for _, m := range records[module.Moved](tgt) {
			ways[m.Guest] = m.Way + " from " + m.From
		}
		require.Equal(t, map[string]string{"vm 100 (guest100)": "live from pve2", "ct 101 (guest101)": "restart from pve2", "vm 103 (guest103)": "ha from pve2"}, ways)

		made = tgt.Converge(release(), "")
		require.Contains(t, made, "start vm 102 (pinned) again")
		for _, id := range []int{100, 101, 102, 103} {
			require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(id), "%d", id)
		}
		require.NotContains(t, tgt.Must("pve1", "ha-manager status"), "maintenance")
		returned := 0
		for _, m := range records[module.Moved](tgt) {
			if m.Why == "return" {
				returned++
				require.Equal(t, "pve2", m.To)
				require.NotEqual(t, "pve2", m.From)
			}
		}
		require.Equal(t, 3, returned)
		require.Equal(t, "ok\n", tgt.Must("pve2", "[ -e /var/lib/pxrun/rolling.json ] || echo ok"))
		changes, err := tgt.Plan(release(), "")
		require.NoError(t, err)
		require.Empty(t, changes)
	})
}

// What keeps a machine on its node is more than pxrun knows of: Proxmox VE is asked before anything is touched.
func TestProxmoxVEIsAskedWhatCanMove(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		addGuest(t, tgt, "pve2", onSAN(101))
		tgt.Fault(lab.Fault{
			Kind: "fail", Target: "pve2", Match: "pvesh get /nodes/pve2/qemu/101/migrate", Every: true,
			Value: "255:a thing that is new keeps it here",
		})
		_, err := tgt.Plan(drainModule(), "")
		require.ErrorContains(t, err, "vm 101 (guest101): the migration check failed: a thing that is new keeps it here")
		require.NotContains(t, err.Error(), "vm 100")
	})
}

func TestAFailedMigrationCheckIsRepeatedAndStopsNoGuest(t *testing.T) {
	t.Parallel()
	for _, fault := range []lab.Fault{{Kind: "hang"}, {Kind: "fail", Value: "255:cluster not ready - no quorum?"}} {
		synctest.Test(t, func(t *testing.T) {
			tgt := drainLab(t, nil)
			addGuest(t, tgt, "pve2", onSAN(100))
			fault.Target, fault.Match = "pve2", "^pvesh get /nodes/pve2/qemu/100/migrate"
			tgt.Fault(fault)
			_, err := tgt.Plan(drainModule(), "")
			require.NoError(t, err)
			fault.Every = true
			tgt.Fault(fault)
			_, err = tgt.Plan(drainModule(), `policy = "shutdown"`)
			require.ErrorContains(t, err, "guest:vm100")
			_, err = tgt.Plan(drainModule(), `guests = { "100" = "shutdown" }`)
			require.NoError(t, err)
		})
	}
}

// A check that hangs must not cost the others their answers.
func TestAHungPreconditionCheckRefusesOnlyItsVM(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		for id := 100; id < 106; id++ {
			addGuest(t, tgt, "pve2", onSAN(id))
		}
		tgt.Fault(lab.Fault{Kind: "hang", Target: "pve2", Match: "^pvesh get /nodes/pve2/qemu/100/migrate", Every: true})
		_, err := tgt.Plan(drainModule(), "")
		require.ErrorContains(t, err, "the migration preconditions of 100: timed out after 60 s")
		require.NotContains(t, err.Error(), "vm 101")
	})
}

// A node is not given back quietly while a guest that ran on it does not run any more. It is started again, but for one that something holds.
func TestAGuestThatDied(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Converge(drainModule(), "")
		at := tgt.Lab.Guests().Where(100)
		require.Len(t, at, 1)
		tgt.Fault(lab.Fault{Kind: "guest-crash", Target: at[0], Value: "100"})
		tgt.Fault(lab.Fault{Kind: "guest-lock", Target: at[0], Value: "100:backup"})
		release := release()
		changes, err := tgt.Plan(release, "")
		require.NoError(t, err)
		err = tgt.Apply(changes)
		require.ErrorContains(t, err, "saw: vm 100 (guest100) is not running on "+at[0])
		require.ErrorContains(t, err, "check: qm status 100")
		require.ErrorContains(t, err, "may_stop")
		require.NotContains(t, err.Error(), "override:")
		changes, err = tgt.Plan(release, `may_stop = ["100"]`)
		require.NoError(t, err)
		require.NotEmpty(t, changes, "the node is not given back as long as it stands still")
		tgt.Must(at[0], "qm unlock 100")
		require.Contains(t, tgt.Converge(release, "")[0], "start vm 100 (guest100) on "+at[0]+": it crashed")
		require.Equal(t, at, tgt.Lab.Guests().Where(100))
		readings := records[module.Reading](tgt)
		require.Equal(t, module.Reading{Gate: "guests", Saw: "all guests are running", Want: "all guests that ran on the node running again", OK: true}, readings[len(readings)-1])
	})
}

// A guest that was asked to shut down goes down after its run was cut off: release waits for that, and starts it.
func TestAGuestThatStillShutsDownIsStartedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Fault(lab.Fault{Kind: "slow", Value: "1m", Phase: "guest:stop"})
		tgt.OnDetach = func(host string, j module.Job) (transport.Result, error) {
			unit := []string{"systemd-run", "--quiet", "--collect", "--unit=" + detach.Unit(host, j.Name), "/bin/sh", "-c", j.Command.Script, "sh"}
			_, err := tgt.Conns[host].Run(t.Context(), transport.Command{Argv: append(unit, j.Command.Argv...)})
			return transport.Result{}, errors.Join(err, errors.New("cut off"))
		}
		changes, err := tgt.Plan(drainModule(), `guests = { "100" = "shutdown" }`)
		require.NoError(t, err)
		require.ErrorContains(t, tgt.Apply(changes), "cut off")
		tgt.Eventually("pve2", "test -e '"+stoppedNotes+"vm:100'")
		require.Contains(t, tgt.Converge(release(), ""), "start vm 100 (guest100) again")
		require.Contains(t, tgt.Must("pve2", "qm status 100"), "running")
	})
}

// A guest that somebody moves to the node meanwhile is waited for, and then moved away with the others.
func TestAGuestOnItsWayToTheNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		addGuest(t, tgt, "pve3", onSAN(101))
		tgt.Fault(lab.Fault{Kind: "slow", Value: "1m", Phase: "migrate:locked:101"})
		tgt.Must("pve3", "(qm migrate 101 pve2 --online 1 >/dev/null 2>&1 &)")
		tgt.Eventually("pve3", "grep -q :qmigrate:101: /var/log/pve/tasks/active")
		made := strings.Join(tgt.Converge(drainModule(), ""), "\n")
		require.Contains(t, made, "migrate vm 100")
		require.Contains(t, made, "migrate vm 101")
		for _, id := range []int{100, 101} {
			require.Len(t, tgt.Lab.Guests().Where(id), 1)
			require.NotContains(t, tgt.Lab.Guests().Where(id), "pve2")
		}
	})
}

// A node that has failed in the run may go down at any time, or be down: it is counted as gone although it answers, and gets no guests.
func TestANodeThatHasFailedIsNotCountedOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Rolls = &module.Block{Name: "nodes", Failed: []string{"pve3"}}
		_, err := tgt.Plan(drainModule(), "wait = \"1s\"")
		require.ErrorContains(t, err, "1 of 3 votes remain without pve2, pve3, and 2 are needed")
	})
}

func TestANodeWithUnreadOutputIsNotCalledUnreachable(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve2", `mkdir -p /usr/local/sbin && cd /usr/local/sbin && printf '#!/bin/sh\necho a new format\n' >ip && chmod 755 ip`)
		refusals := blockRefusals(t, tgt, drainArgs{})
		require.Len(t, refusals, 1)
		require.Equal(t, "read:pve2:ip+essential", refusals[0].Problem)
	})
}

func TestAFailingOpenVSwitchStopsNoGuest(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve2", "qm set 100 --net0 virtio,bridge=vmbr0")
		tgt.Must("pve2", "cd /sys/class/net && mkdir ovs-system && rm -rf vmbr0/bridge vmbr0/brif")
		_, err := tgt.Plan(drainModule(), `policy = "shutdown"`)
		require.ErrorContains(t, err, "ovs-vsctl")
	})
}
