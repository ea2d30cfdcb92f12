package guest_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestEachKindOfDriveIsJudged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := formed(t, labguest.Spec{ID: 100}, labguest.Spec{ID: 200, Type: "lxc"})
		_, moveDisk := modules(t)
		on := func(script string) string { return target.Must("pve1", script) }
		on("qm set 100 --ide2 local-lvm:cloudinit --tpmstate0 local-lvm:1 --efidisk0 local-lvm:1 --ide0 cdrom,media=cdrom " +
			"--scsi1 local-lvm:1,aio=io_uring --scsi2 local-lvm:1 && qm set 100 --delete scsi2 && qm start 100")
		on("pct set 200 --mp0 local-lvm:1,mp=/a --mp1 /srv,mp=/b && pct set 200 --delete mp0")
		on("printf '\nlvm: thick\n\tvgname fast\n\tcontent images\n\niscsi: san\n\tportal nas\n\ttarget t\n' >>/etc/pve/storage.cfg")
		move := func(id int, disk, storage string) string {
			return fmt.Sprintf("guest = %d\ndisk = %q\nstorage = %q\n", id, disk, storage)
		}
		for want, src := range map[string]string{
			"TPM state of a running VM cannot be moved": move(100, "tpmstate0", "fast"),
			"is a CD drive":               move(100, "ide0", "fast"),
			"uses io_uring":               move(100, "scsi1", "thick"),
			"cannot create volumes":       move(100, "scsi1", "san"),
			"cannot store scsi1 as qcow2": move(100, "scsi1", "fast") + "format = \"qcow2\"",
			"unused0 of a container":      move(200, "unused0", "fast"),
			"the local path /srv":         move(200, "mp1", "fast"),
		} {
			_, err := target.Plan(moveDisk, src)
			require.ErrorContains(t, err, want)
		}
		require.Contains(t, on("! qm move-disk 100 tpmstate0 fast 2>&1"), "cannot move TPM state")
		require.Contains(t, on("! qm move-disk 100 scsi1 thick 2>&1"), "aio=io_uring")

		target.Converge(moveDisk, move(100, "unused0", "fast"))
		target.Converge(moveDisk, move(100, "efidisk0", "fast"))
		on("qm stop 100")
		target.Converge(moveDisk, move(100, "ide2", "fast"))
		target.Converge(moveDisk, move(100, "tpmstate0", "fast"))
		config := on("qm config 100")
		for _, want := range []string{"unused0: fast:", "unused1: local-lvm:", "efidisk0: fast:", "ide2: fast:", "tpmstate0: fast:"} {
			require.Contains(t, config, want)
		}
	})
}
