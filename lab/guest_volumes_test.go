package lab_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestVolumesAndReferencesFollowTheirGuest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := storageLab(t, nil)
		const volumes = " >/dev/null; for s in nas local-lvm; do pvesm list $s; done | grep -o '[vb][a-z]*-20[0-9]-[a-z0-9-]*' | xargs echo"
		const job = "pvesh create /cluster/backup --schedule daily --storage local"
		for _, step := range []struct{ line, want string }{
			{"pvesm add nfs nas --server 192.0.2.9 --export /export/pve --content images && pveum pool add web", ""},
			{"qm create 200 --pool web --scsi0 nas:1 --scsi1 local-lvm:1" + volumes, "vm-200-disk-0 vm-200-disk-0\n"},
			{"qm set 200 --scsi1 local-lvm:2" + volumes, "vm-200-disk-0 vm-200-disk-0 vm-200-disk-1\n"},
			{"qm set 200 --delete unused0" + volumes, "vm-200-disk-0 vm-200-disk-1\n"},
			{"qm unlink 200 --idlist scsi1 --force" + volumes, "vm-200-disk-0\n"},
			{"qm template 200 && qm clone 200 201" + volumes, "base-200-disk-0 vm-201-disk-0\n"},
			{"pvesm alloc nas 201 vm-201-disk-9.raw 1M >/dev/null && qm destroy 201" + volumes, "base-200-disk-0 vm-201-disk-9\n"},
			{job + " --id one --vmid 200 && " + job + " --id two --vmid 100,200 && ha-manager add vm:200 --state ignored", ""},
			{"pvesm alloc nas 200 vm-200-disk-9.raw 1M >/dev/null && qm destroy 200 --purge --destroy-unreferenced-disks" + volumes, "vm-201-disk-9\n"},
			{"cd /etc/pve; cat user.cfg jobs.cfg ha/resources.cfg | grep -E '200|vzdump|vmid|^pool'", "pool:web::::\nvzdump: two\n\tvmid 100\n"},
		} {
			require.Equal(t, outcome{out: step.want}, onNode(t, l, "pve1", step.line), step.line)
		}
	})
}
