package storage

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const (
	san     = "id = \"san\"\ntype = \"lvm\"\nvgname = \"pve\"\n"
	chained = san + `options = { "snapshot-as-volume-chain" = true }`
)

func TestVolumeChainsOfAnExistingLVMStorage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target, m := labkit.New(t, 1, nil), storageModule()
		target.Must("pve1", "pvesm add lvm san --vgname pve")
		require.Len(t, target.Converge(m, chained), 1)

		const off, conf = san + `remove = ["snapshot-as-volume-chain"]`, "/etc/pve/nodes/pve1/qemu-server/102.conf"
		target.Must("pve1", "echo 'scsi0: san:vm-102-disk-0.qcow2,size=1G' >"+conf)
		refuses(t, target, m, off, "guest 102")
		refuses(t, target, m, san+`options = { "snapshot-as-volume-chain" = false }`, "guest 102")
		target.Must("pve1", "echo 'scsi0: san:vm-102-disk-0,size=1G' >"+conf)
		require.Len(t, target.Converge(m, off), 1)
	})
}

func TestOptionsOfAnotherVersionAreRefusedInThePlan(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		old := labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].PVE = "8.4.1" })
		old.Must("pve1", "! pvesm add lvm san --vgname pve --snapshot-as-volume-chain 1")
		refuses(t, old, storageModule(), chained, "libpve-storage-perl 9.0.5 or newer")

		const limited = nas + "options = { maxfiles = 3 }"
		_, err := old.Plan(storageModule(), limited)
		require.NoError(t, err)
		refuses(t, labkit.New(t, 1, nil), storageModule(), limited, "prune_backups")
	})
}

func TestAnInvalidBlockSizeIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].PVE = "9.2.11" })
		task := func(size string) string {
			return "id = \"tank\"\ntype = \"zfspool\"\npool = \"tank\"\ndisable = true\noptions = { blocksize = \"" + size + "\" }"
		}
		for _, size := range []string{"16", "12k", "32m", "16KB", "large"} {
			refuses(t, target, storageModule(), task(size), "a power of two")
		}
		for _, size := range []string{"512", "16k", "1M"} {
			_, err := target.Plan(storageModule(), task(size))
			require.NoError(t, err)
		}
		target.Must("pve1", "pvesm add zfspool tank --pool tank --blocksize 12k 2>&1 | grep 'valid ZFS blocksize'")
	})
}
