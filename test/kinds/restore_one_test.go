package kinds_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

const (
	restoreResolver = "task \"container\" \"dns\" {\nid = 300\nnode = cluster.lab.pve1\nmemory = 96\nrestore_from = \"pbs\"\n"
	resolverUnderHA = "task \"ha_resource\" \"ha\" {\nresources = [\"ct:300\"]\nstate = \"started\"\n}\n"
)

func TestARestoredGuestWithoutItsDataStaysStopped(t *testing.T) {
	for name, tasks := range map[string]string{
		"by default": "}\n",
		"running":    "state = \"running\"\non_boot = true\n}\n",
		"under HA":   "}\n" + resolverUnderHA,
	} {
		for _, way := range []string{"pct start 300", "--accept missing_data:ct300"} {
			t.Run(name+"/"+way, func(t *testing.T) {
				recoverySite(t, func(s *site) {
					s.backUp(storage.Backup{Kind: "ct", ID: 300, Config: withoutMountPoint}, 2)
					s.lost(attachServer)
					s.do(0, "apply site")
					s.lost(attachServer + restoreResolver + tasks)
					for range 2 {
						require.Contains(t, strings.Join(strings.Fields(s.do(0, "apply site")), " "), way)
						s.shell("sleep 120") // HA has time to act
						require.Empty(t, s.running())
						require.Regexp(t, `(?s)memory: 96.*onboot: 0`, s.guestFile(300))
					}

					if strings.HasPrefix(way, "--") {
						s.do(0, "apply site "+way)
					} else {
						s.shell(way)
						s.do(0, "apply site")
					}
					require.Contains(t, s.running(), "300")
					require.Contains(t, s.guestFile(300), "onboot: 1")
					require.NotContains(t, s.guestFile(300), "pxrun")
					require.Equal(t, name == "under HA", strings.Contains(s.shell("ha-manager config"), "ct:300"))
					s.do(0, "plan site --detailed-exitcode")
				})
			})
		}
	}
}

func TestARestoredVMWithoutADiskStaysStopped(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: databaseConfig + "scsi1: local-lvm:vm-210-disk-1,backup=0,size=1G\n"}, 2)
		tasks := attachServer + restoreResolver + "}\n" + "task \"vm\" \"db\" {\nid = 210\nnode = cluster.lab.pve1\nrestore_from = \"pbs\"\n" +
			"disk \"scsi1\" {\nstorage = \"local-lvm\"\nsize = \"1G\"\nbackup = false\n}\n"
		s.lost(tasks + "}\n")
		s.do(0, "apply site")
		require.Equal(t, []string{"300"}, strings.Fields(s.running()), "only the guest with a complete backup")
		require.Regexp(t, `(?s)onboot: 0.*scsi1:`, s.guestFile(210))

		s.shell("ha-manager add vm:210 --state stopped")
		s.lost(tasks + "}\n" + strings.ReplaceAll(resolverUnderHA, "ct:300", "vm:210"))
		s.do(0, "apply site")
		s.shell("sleep 120")
		require.NotContains(t, s.running(), "210")

		s.lost(tasks + "on_boot = false\n}\n")
		s.do(0, "apply site --accept missing_data:vm210")
		require.Contains(t, s.running(), "210")
		require.NotContains(t, s.guestFile(210), "onboot: 1")
		require.Contains(t, s.guestFile(210), "protection: 1")
	})
}

func TestABackupOfAGuestThatAwaitsItsDataHasOneMark(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "ct", ID: 300, Config: withoutMountPoint}, 2)
		s.lost(attachServer + restoreResolver + "}\n")
		s.do(0, "apply site")
		s.shell("vzdump 300 --storage pbs && pct destroy 300")
		s.do(0, "apply site")
		require.Empty(t, s.running())
		s.do(0, "apply site --accept missing_data:ct300")
		require.Contains(t, s.guestFile(300), "onboot: 1")
		require.NotContains(t, s.guestFile(300), "pxrun")
	})
}

func TestARecoveryLeavesTheOtherGuestsInTheirBackupJob(t *testing.T) {
	for selection, during := range map[string]string{`pool = "office"`: "vmid 400", "guests = [300, 400]": "vmid 400", "all = true": "exclude 210,300"} {
		t.Run(selection, func(t *testing.T) {
			recoverySite(t, func(s *site) {
				jobs := func() []string { return strings.Split(s.shell("cat /etc/pve/jobs.cfg"), "\n") }
				s.shell("qm create 400 --memory 64; qm create 300 --memory 64")
				s.lost(attachServer + "task \"pool\" \"office\" { guests = [300, 400] }\n" +
					"task \"backup_job\" \"nightly\" {\nschedule = \"01:00\"\nstorage = \"pbs\"\n" + selection + "\n}")
				s.do(0, "apply site")
				before := jobs()
				s.shell("qm destroy 300")

				s.do(0, "apply recover", "old_is_off=true", "guests=[300]")
				s.do(0, "apply recover")
				s.do(0, "apply site")
				require.Contains(t, jobs(), "\t"+during)
				require.NotContains(t, jobs(), "\tenabled 0")
				require.NotContains(t, jobs(), "\tpool office")

				s.declare("") // The recovery itself must restore the job.
				s.do(0, "apply recover_complete")
				require.ElementsMatch(t, strings.Split(strings.ReplaceAll(strings.Join(before, "\n"), "300,400", "400,300"), "\n"), jobs())
			})
		})
	}
}
