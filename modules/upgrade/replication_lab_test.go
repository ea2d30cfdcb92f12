package upgrade

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestReplicatedGuestsLeaveAndReturnDuringASync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, func(s *lab.Spec) {
			for i := range 3 {
				s.Hosts[i].Pools = []string{"tank"}
			}
		})
		tgt.Must("pve2", "pvesm add zfspool tank --pool tank --content images,rootdir")
		disks := []labguest.Disk{{Storage: "tank", SizeGiB: 4}}
		addGuest(t, tgt, "pve2", labguest.Spec{ID: 100, Running: true, MemoryMiB: 512, Disks: disks})
		tgt.Must("pve2", "pvesr create-local-job 100-0 pve1 && pvesr run")
		longSync := func(node string) {
			id, err := tgt.Lab.AddFault(lab.Fault{Kind: "hang", Target: node, Phase: "replication:sync"})
			require.NoError(t, err)
			tgt.Must(node, "pvesr schedule-now 100-0; until pvesr status | grep SYNCING; do sleep 5; done")
			time.AfterFunc(3*time.Minute, func() { _ = tgt.Lab.ClearFault(id) })
		}
		for _, before := range []string{"true", "ha-manager add vm:100 && sleep 60"} {
			tgt.Must("pve2", before)
			longSync("pve2")
			tgt.Accepted = []string{"busy:pve2:replication"}
			tgt.Converge(drainModule(), "policy = \"migrate_with_disks\"\nbring_home = \"moved\"")
			require.Equal(t, []string{"pve1"}, tgt.Lab.Guests().Where(100), before)
			longSync("pve1")
			tgt.Converge(release(), "")
			require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100), before)
			tgt.Must("pve2", "pvesr status | grep 'local/pve1 .* 0 OK'")
		}
	})
}

func TestNoContainerStopsForAReplicaThatIsNotCurrent(t *testing.T) {
	t.Parallel()
	const args = "policy = \"migrate_with_disks\"\ncontainers = \"restart_container\"\nbring_home = \"moved\""
	for name, manage := range map[string]string{"by hand": "true", "by HA": "ha-manager add ct:200 && sleep 60"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := replicatedLab(t, "lxc", manage)
				staysUp := func(node string, m module.Module, args string) {
					t.Helper()
					before := tgt.Lab.Guests().List()
					changes, err := tgt.Plan(m, args)
					if err == nil {
						err = tgt.Apply(changes)
					}
					require.Error(t, err)
					tgt.Must(node, "sleep 60")
					require.Equal(t, before, tgt.Lab.Guests().List(), "the same place, and no further start")
				}
				failsUntilRepaired := func(node string, m module.Module, args string) {
					t.Helper()
					id, err := tgt.Lab.AddFault(lab.Fault{Kind: "fail", Target: node, Phase: "replication:sync", Every: true, Value: "exit code 255"})
					require.NoError(t, err)
					tgt.Must(node, "! pvesr run --id 200-0")
					staysUp(node, m, args)
					require.NoError(t, tgt.Lab.ClearFault(id))
					tgt.Converge(m, args)
				}
				tgt.Must("pve2", "pvesr disable 200-0 && sleep 3600")
				staysUp("pve2", drainModule(), args)
				tgt.Must("pve2", "pvesr enable 200-0 && sleep 120")
				failsUntilRepaired("pve2", drainModule(), args)
				if name == "by HA" { // any other container stays where it runs: TestAReplicaKeepsNoNodeOutOfService
					failsUntilRepaired("pve1", release(), "")
				}
				tgt.Converge(release(), "")
				require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(200))

				// The replica is hours old, although its schedule has missed no sync.
				tgt.Must("pve2", "pvesr update 200-0 --schedule 22:30 && sleep 60 && pvesr run --id 200-0 && pvesr disable 200-0 && sleep 7200")
				staysUp("pve2", drainModule(), args)
				tgt.Must("pve2", "pvesr enable 200-0")
				tgt.Converge(drainModule(), args)
				require.Equal(t, []string{"pve1"}, tgt.Lab.Guests().Where(200))
			})
		})
	}
}

func TestAContainerOnEncryptedZFSIsNotStoppedForAMigration(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, func(s *lab.Spec) { s.Hosts[0].Pools, s.Hosts[1].Pools = []string{"tank"}, []string{"tank"} })
		for _, node := range []string{"pve1", "pve2"} {
			tgt.Must(node, `echo passphrase >/root/key
				zfs create -o encryption=on -o keyformat=passphrase -o keylocation=file:///root/key tank/safe`)
		}
		tgt.Must("pve2", "pvesm add zfspool safe --pool tank/safe --content rootdir --nodes pve1,pve2")
		disks := []labguest.Disk{{Storage: "safe", SizeGiB: 4}}
		addGuest(t, tgt, "pve2", labguest.Spec{ID: 200, Type: "lxc", Running: true, MemoryMiB: 512, Disks: disks})

		_, err := tgt.Plan(drainModule(), `containers = "restart_container"`)
		require.ErrorContains(t, err, "libpve-storage-perl")
		require.Empty(t, tgt.Lab.Guests().Outages())

		tgt.Must("pve2", "pct migrate 200 pve1 --restart | grep 'without the raw flag'")
		tgt.Must("pve2", "pvesr create-local-job 200-0 pve1 && ! pvesr run --id 200-0 && pvesr delete 200-0 --force 1")
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(200))
		tgt.Converge(drainModule(), `containers = "shutdown"`)
	})
}
