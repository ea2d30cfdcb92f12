package guest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnEncryptedDatasetIsSentOnlyBetweenNewNodes(t *testing.T) {
	const old, fixed, on = "9.1.2", "9.1.3", "aes-256-gcm"
	pool := map[string]string{"tank": on}
	container, machine := ct("rootfs: tank:subvol-200-disk-0"), vm("scsi0: tank:vm-100-disk-0")
	replicated := machine
	replicated.Jobs = []Job{{Target: "pve2"}}
	for name, c := range map[string]struct {
		guest      Guest
		encryption map[string]string
		from, to   string
		moves      bool
	}{
		"no encryption":        {container, nil, old, old, true},
		"an encrypted pool":    {container, pool, old, old, false},
		"only the volume":      {container, map[string]string{"tank": "off", "tank/subvol-200-disk-0": on}, old, old, false},
		"all but the volume":   {container, map[string]string{"tank": on, "tank/subvol-200-disk-0": "off"}, old, old, true},
		"an old source":        {container, pool, old, fixed, false},
		"an old target":        {container, pool, fixed, old, false},
		"two new nodes":        {container, pool, fixed, "9.1.10", true},
		"another storage":      {ct("rootfs: local-lvm:vm-200-disk-0"), pool, old, old, true},
		"a VM that QEMU sends": {machine, pool, old, old, true},
		"a stopped VM":         {stopped(machine), pool, old, old, false},
		"a replicated VM":      {replicated, pool, old, old, false},
		"the state of a TPM":   {vm("tpmstate0: tank:vm-100-disk-1"), pool, old, old, false},
	} {
		s := cluster(c.guest)
		s.Nodes["pve1"].encryption = c.encryption
		s.Nodes["pve1"].storageVersion, s.Nodes["pve2"].storageVersion = c.from, c.to
		m := CanMove(s, c.guest, "pve2", Options{Restart: true, LocalDisks: true})
		require.Equal(t, c.moves, m.Can(), "%s: %v", name, m.Reasons)
		require.Equal(t, !c.moves, m.Has(StorageKind), name)
	}
}
