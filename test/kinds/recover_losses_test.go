package kinds_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

const (
	withoutMountPoint = resolverConfig + "mp0: local-lvm:vm-300-disk-1,mp=/var/lib/db,size=1G\n"
	soleReplica       = "sole_replica:pve2:vm200"
)

func TestAGuestWithoutItsDataWaitsForAPerson(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "ct", ID: 300, Config: withoutMountPoint}, 2)
		for _, code := range []int{engine.ExitPartly, engine.ExitRefused} { // the second run has nothing else to do
			require.Contains(t, s.do(code, "apply recover", "old_is_off=true"), "--arg start=all")
			require.Equal(t, []string{"210"}, strings.Fields(s.running()))
			require.Contains(t, s.guestFile(300), "onboot: 0")
		}
		s.do(engine.ExitRefused, "apply recover_complete")

		s.do(0, "apply recover", "start=all")
		require.Contains(t, s.running(), "300")
		require.Contains(t, s.guestFile(300), "onboot: 1")
		require.Regexp(t, `Cannot be undone .*backups.*210 300`, s.do(0, "plan recover_complete"))
		s.do(0, "apply recover_complete")
		require.Contains(t, s.do(0, "apply recover_drill", "guests=[300]"), "all data of mp0")
	})
}

func TestHAStartsNoGuestWithoutItsData(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "ct", ID: 300, Config: withoutMountPoint}, 2)
		s.lost(lostSite + "task \"ha_resource\" \"dns\" {\nresources = [\"ct:300\"]\nstate = \"started\"\n}")
		s.do(0, "apply recover", "old_is_off=true", "stay_stopped=[300]")
		require.Contains(t, s.do(engine.ExitRefused, "apply recover_complete"), "mp0")
		require.NotContains(t, s.running(), "300")

		s.shellOn(strings.TrimSpace(s.shell("ls /etc/pve/nodes/*/lxc/300.conf | cut -d/ -f5")), "pct start 300")
		s.do(0, "apply recover_complete")
	})
}

// withSurvivingReplica backs VM 200 up, changes it, replicates it to pve2, loses it and recovers it.
func withSurvivingReplica(t *testing.T, change, lose string, test func(s *site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteFor(t, []string{"ZFS"})
		defer s.close()
		s.declare("task \"replication\" \"copy\" {\nguest = 200\ntarget = \"pve2\"\n}")
		s.shell("qm create 200 --memory 64 --scsi0 local-zfs:1; vzdump 200 --storage local; " + change)
		s.do(0, "apply site")
		s.shell(lose)
		s.do(0, "apply recover", "old_is_off=true")
		test(s)
	})
}

const (
	addDisk      = "qm set 200 --scsi1 local-zfs:1"
	loseWithJob  = "qm destroy 200 --purge"
	loseGuest    = "cp /etc/pve/replication.cfg /root/jobs; qm destroy 200 --purge; cp /root/jobs /etc/pve/replication.cfg"
	listReplicas = "sleep 1200; pvesm list local-zfs"
)

func TestANewJobKeepsTheOnlyCopyOfAVolume(t *testing.T) {
	withSurvivingReplica(t, addDisk, loseWithJob, func(s *site) {
		code, out := s.run(s.recoveryLine("apply recover_complete")...)
		require.NotZero(t, code, out)
		require.Contains(t, s.do(engine.ExitRefused, "apply site"), soleReplica)
		require.Contains(t, s.shellOn("pve2", listReplicas), "vm-200-disk-1")

		s.do(0, "apply site --accept "+soleReplica)
		require.NotContains(t, s.shellOn("pve2", listReplicas), "vm-200-disk-1")
	})
}

func TestASurvivingJobKeepsTheOnlyCopyOfAVolume(t *testing.T) {
	withSurvivingReplica(t, addDisk, loseGuest, func(s *site) {
		require.Contains(t, s.do(engine.ExitRefused, "apply recover_complete"), soleReplica)
		require.Contains(t, s.shellOn("pve2", listReplicas), "vm-200-disk-1")
		s.do(0, "apply recover_complete --accept "+soleReplica)
	})
}

func TestAnEmptyVolumeDoesNotReplaceItsReplica(t *testing.T) {
	const excluded = "qm set 200 --scsi1 local-zfs:1,backup=0"
	withSurvivingReplica(t, excluded, loseGuest, func(s *site) {
		s.shell(excluded)
		require.Contains(t, s.do(engine.ExitRefused, "apply recover_complete"), soleReplica)
	})
}

func TestAReplicaOfRestoredVolumesStopsNoRecovery(t *testing.T) {
	withSurvivingReplica(t, "true", loseGuest, func(s *site) {
		s.do(0, "apply recover_complete")
		require.NotContains(t, s.shell("cat /etc/pve/replication.cfg"), "disable")
	})
}
