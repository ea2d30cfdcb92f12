package upgrade

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

const everyGuestReturns = "policy = \"migrate_with_disks\"\ncontainers = \"restart_container\"\nbring_home = \"moved\"\n"

func requireInService(t *testing.T, tgt *labkit.Target) {
	t.Helper()
	tgt.Must("pve2", "test ! -e "+ledgerFile+" && ! ha-manager status | grep maintenance")
}

// replicatedLab has the running guest 200 on pve2, with a replica on pve1.
func replicatedLab(t *testing.T, kind, manage string) *labkit.Target {
	t.Helper()
	tgt := drainLab(t, func(s *lab.Spec) {
		s.Hosts[0].Pools = []string{"tank"}
		s.Hosts[1].Pools = []string{"tank"}
	})
	tgt.Must("pve2", "pvesm add zfspool tank --pool tank --content images,rootdir --nodes pve1,pve2")
	disks := []labguest.Disk{{Storage: "tank", SizeGiB: 4}}
	addGuest(t, tgt, "pve2", labguest.Spec{ID: 200, Type: kind, Running: true, MemoryMiB: 512, Disks: disks})
	tgt.Must("pve2", "pvesr create-local-job 200-0 pve1 && pvesr run && "+manage)
	return tgt
}

func TestAReplicaKeepsNoNodeOutOfService(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind, manage string
		syncFails    bool
		runsOn       string
	}{
		"a disabled job":                 {kind: "lxc", manage: "true", runsOn: "pve1"},
		"a disabled job under HA":        {kind: "lxc", manage: "ha-manager add ct:200 && sleep 60", runsOn: "pve2"},
		"a failing job":                  {kind: "lxc", manage: "true", syncFails: true, runsOn: "pve1"},
		"a failing job of a VM under HA": {kind: "qemu", manage: "ha-manager add vm:200 && sleep 60", syncFails: true, runsOn: "pve1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := replicatedLab(t, c.kind, c.manage)
				tgt.Converge(drainModule(), everyGuestReturns)
				if c.syncFails {
					tgt.Fault(lab.Fault{Kind: "fail", Target: "pve1", Phase: "replication:sync", Every: true, Value: "out of space"})
					tgt.Must("pve1", "sleep 5; ! pvesr run --id 200-0")
				} else {
					tgt.Must("pve1", "pvesr disable 200-0 && sleep 1000")
				}
				outages, warnings := len(tgt.Lab.Guests().Outages()), len(tgt.Warnings())
				tgt.Converge(release(), "")
				requireInService(t, tgt)
				require.Equal(t, []string{c.runsOn}, tgt.Lab.Guests().Where(200))
				require.Greater(t, len(tgt.Warnings()), warnings)
				if c.runsOn == "pve1" {
					require.Len(t, tgt.Lab.Guests().Outages(), outages, "the guest has not stopped")
				}
			})
		})
	}
}

func TestOneNameAcceptsADisabledJobInBothDirections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := replicatedLab(t, "lxc", "pvesr disable 200-0 && sleep 1000")
		_, err := tgt.Plan(drainModule(), everyGuestReturns)
		refusals, _ := errors.AsType[module.Refusals](err)
		require.Len(t, refusals, 1)
		require.Equal(t, "replication:200-0", refusals[0].Problem)

		for _, name := range []string{refusals[0].Problem, "replication:pve2:200"} { // the second is what sites have accepted so far
			tgt.Accepted = []string{name}
			perform := func(m module.Module, args, runsOn string) {
				tgt.Must("pve2", "sleep 1000")
				changes, err := m.Plan(t.Context(), tgt, testkit.Args(t, m, args))
				require.NoError(t, err, name)
				for _, change := range changes {
					require.NoError(t, change.Apply(t.Context(), tgt), name)
				}
				require.Equal(t, []string{runsOn}, tgt.Lab.Guests().Where(200), name)
			}
			perform(drainModule(), everyGuestReturns, "pve1")
			perform(release(), "", "pve2")
		}
	})
}

func TestAGuestThatCannotReturnStaysWhereItRuns(t *testing.T) {
	t.Parallel()
	for name, hinder := range map[string]func(tgt *labkit.Target, away string){
		"it gets a device": func(tgt *labkit.Target, away string) {
			tgt.Must(away, "echo 'hostpci0: 0000:01:00.0' >>/etc/pve/qemu-server/100.conf")
		},
		"its migration stalls": func(tgt *labkit.Target, away string) {
			tgt.Of, _ = tgt.Site().Host(away) // pxrun can cancel only a migration that runs in a unit
			tgt.DetachOverSSH()
			tgt.Fault(lab.Fault{Kind: "slow", Target: away, Phase: "migrate:transfer", Value: "1h"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := drainLab(t, nil)
				addGuest(t, tgt, "pve2", onSAN(100))
				tgt.Converge(drainModule(), everyGuestReturns)
				away := tgt.Lab.Guests().Where(100)
				changes, err := tgt.Plan(release(), `move_timeout = "1m"`)
				require.NoError(t, err)
				hinder(tgt, away[0])
				require.NoError(t, tgt.Apply(changes))
				requireInService(t, tgt)
				require.Equal(t, away, tgt.Lab.Guests().Where(100))
			})
		})
	}
}

func TestARevertLeavesAGuestThatCannotReturn(t *testing.T) {
	t.Parallel()
	for name, hinder := range map[string]string{
		"a lock":     "qm set 100 --lock snapshot",
		"a local CD": "echo 'ide2: local:iso/tools.iso,media=cdrom' >>/etc/pve/qemu-server/100.conf",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := drainLab(t, nil)
				addGuest(t, tgt, "pve2", onSAN(100))
				changes, err := tgt.Plan(drainModule(), everyGuestReturns)
				require.NoError(t, err)
				require.NoError(t, tgt.Apply(changes))
				away := tgt.Lab.Guests().Where(100)
				tgt.Must(away[0], hinder)
				for _, change := range slices.Backward(changes) {
					if undo := change.Undo; undo != nil {
						require.NoError(t, runOn(t.Context(), tgt, undo.Host, "revert", undo.Command))
					}
				}
				requireInService(t, tgt)
				require.Equal(t, away, tgt.Lab.Guests().Where(100))
			})
		})
	}
}

func TestARunningContainerKeepsItsHostPath(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		tgt.Must("pve2", "sleep 180; mkdir /mnt/a; mount -t tmpfs none /mnt/a")
		container := onSAN(200)
		container.Type = "lxc"
		container.Options = map[string]string{"mp0": "/mnt/a,mp=/data"}
		addGuest(t, tgt, "pve2", container)
		refusals := func() module.Refusals { return gates.NextBoot(t.Context(), tgt, "pve2", boot.Ahead{}) }
		require.Len(t, refusals(), 1)
		tgt.Converge(drainModule(), `containers = "shutdown"`)
		require.Len(t, refusals(), 1, "the return would start it")
		tgt.Converge(release(), "")
		tgt.Must("pve2", "pct stop 200")
		require.Empty(t, refusals())
	})
}

func TestARefusedReturnStartsTheStoppedGuests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		tgt.Fault(lab.Fault{Kind: "dkms-broken", Target: "pve2"})
		addGuest(t, tgt, "pve2", onSAN(100))
		addGuest(t, tgt, "pve2", onSAN(101))
		tgt.Converge(drainModule(), everyGuestReturns+`guests = { "101" = "shutdown" }`)
		tgt.Must("pve2", addKernel(laterKernel))

		_, refused := errors.AsType[module.Refusals](planAndApply(tgt, release(), ""))
		require.True(t, refused, "the next kernel lacks a driver")
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(101))
		require.NotContains(t, tgt.Lab.Guests().Where(100), "pve2")
		tgt.Must("pve2", "test -e "+ledgerFile)
	})
}

func TestAnHAContainerIsBackWhenItRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		container := onSAN(200)
		container.Type = "lxc"
		addGuest(t, tgt, "pve2", container)
		tgt.Must("pve2", "ha-manager add ct:200 && sleep 60")
		tgt.Converge(drainModule(), everyGuestReturns)
		tgt.Fault(lab.Fault{Kind: "slow", Target: "pve2", Phase: "ha:start", Value: "90s"})
		changes, err := tgt.Plan(release(), "")
		require.NoError(t, err)
		require.Equal(t, "pve2/leave-maintenance", changes[0].ID)
		require.NoError(t, tgt.Apply(changes[:1]))
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(200))
	})
}

func TestARebootEndsWhenTheClusterFilesystemIsWritable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := rebootLab(t, nil)
		tgt.Fault(lab.Fault{Kind: "quorum-hang", Target: "pve2", Phase: "boot:done"})
		require.NoError(t, planAndApply(tgt, reboot(nobody), `mode = "always"`))
		const write = "sh -c 'date >/etc/pve/booted'"
		tgt.Eventually("pve2", "! "+write)

		require.Empty(t, summaries(t, tgt, `mode = "always"`), "without quorum the run goes on, since a hook may repair the node")
		require.NotEmpty(t, tgt.Warnings())

		time.AfterFunc(time.Minute, func() { _ = tgt.Lab.ClearFault(0) })
		require.Empty(t, summaries(t, tgt, `mode = "always"`))
		tgt.Must("pve2", write)
	})
}

func TestAMigrationIsNoTimeOnTheCanary(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Fault(lab.Fault{Kind: "slow", Target: "pve2", Phase: "migrate:transfer", Value: "10m"})
		tgt.Must("pve2", "qm migrate 100 pve1 --online 1 && sleep 60")
		w, err := look(t.Context(), tgt, "pve2", nil)
		require.NoError(t, err)
		guests, err := w.readCanaryGuests(t.Context(), tgt, "pve1")
		require.NoError(t, err)
		require.Len(t, guests, 1)
		require.InDelta(t, 60, guests[0].Seconds, 5)
	})
}
