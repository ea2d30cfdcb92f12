package kinds_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

func TestScenarioTheFirstPlanOfARecoveryReadsEveryStorage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0, backupServer, lab.HostSpec{Name: "nas", Address: "192.0.2.23", Exports: []storage.Export{
			{Kind: "nfs", Name: "/export"}, {Kind: "nfs", Name: "/mounted"},
			{Kind: "cifs", Name: "share", Username: "ann", Password: "s3cret-of-pbs"},
		}}).withBackupServer()
		defer s.close()
		tasks := attachServer + `task "mount" "share" {
			path   = "/srv/share"
			source = "192.0.2.23:/mounted"
			type   = "nfs"
		}
		`
		for i, at := range []struct{ host, place, task string }{
			{"nas", "/export", "type = \"nfs\"\nserver = \"192.0.2.23\"\nexport = \"/export\""},
			{"nas", "share", "type = \"cifs\"\nserver = \"192.0.2.23\"\nshare = \"share\"\n" +
				"username = \"ann\"\npassword = secret.pbs"},
			{"nas", "/mounted", "type = \"dir\"\npath = \"/srv/share\""},
			{"pve2", "/srv/usb", "type = \"dir\"\npath = \"/srv/usb\"\nnodes = [\"pve2\"]"},
		} {
			tasks += fmt.Sprintf("task \"storage\" \"s%d\" {\ncontent = [\"backup\"]\n%s\n}\n", i, at.task)
			require.NoError(t, s.lab.Storage().PutBackup(at.host, at.place, storage.Backup{
				Kind: "vm", ID: 400 + i, Time: time.Now().Add(-time.Hour),
				Config: fmt.Sprintf("name: g%d\nmemory: 64\nscsi1: /dev/disk/by-id/ata-ACME_%[1]d,size=1G\n", i),
			}))
		}
		s.lost(tasks + `task "vm" "g3" {
			id = 403
			disk "scsi1" { volume = "/dev/disk/by-id/ata-ACME_3" }
		}`)
		s.shellOn("pve2", "mkdir -p /dev/disk/by-id && ln -s /dev/sda /dev/disk/by-id/ata-ACME_3")

		s.lab.ResetWrites()
		plan := s.do(0, "plan recover")
		for i := range 4 {
			require.Regexp(t, fmt.Sprintf(`on storage s%d, vm 40%[1]d.* has a backup`, i), plan)
		}
		require.Contains(t, plan, "prunes backups on its own")
		require.NotContains(t, plan, "cannot be")
		require.Empty(t, s.lab.Writes())
		require.NotContains(t, s.shell("cat /proc/mounts"), "192.0.2.23")

		s.do(0, "apply recover", "old_is_off=true")
		require.Contains(t, s.guestFile(400), "scsi1: local-lvm:vm-400-disk-0")
		require.Contains(t, s.guestFile(403), "scsi1: /dev/disk/by-id/ata-ACME_3")
		require.Contains(t, s.shell("cat /etc/pve/storage.cfg"), "keep-all")
		s.do(0, "apply recover_complete")
		require.NotContains(t, s.shell("cat /etc/pve/storage.cfg"), "keep-all")

		const onSecond = "test -e /etc/pve/nodes/pve2/lxc/300.conf"
		s.shell(onSecond + " || pct migrate 300 pve2 --restart")
		s.shellOn("pve2", "vzdump 300 --storage pbs && pct stop 300 && pct destroy 300 && qm set 403 --memory 8192")
		require.Contains(t, s.do(0, "plan recover"), "restore ct 300 (dns) on pve2", "its log names the node")
	})
}
