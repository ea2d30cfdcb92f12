package diskkey

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeys(t *testing.T) {
	type answers struct{ vm, container, attached bool }
	for keys, want := range map[string]answers{
		"ide2 sata0 scsi30 virtio1 efidisk0 tpmstate0": {vm: true, attached: true},
		"rootfs mp0 mp255": {container: true, attached: true},
		"unused3":          {vm: true, container: true},
		"scsi scsihw virtiofs0 efidisk1 rootfs0 mp net0 smp1": {},
	} {
		for key := range strings.FieldsSeq(keys) {
			require.Equal(t, want, answers{OfVM(key), OfContainer(key), IsAttached(key)}, key)
		}
	}
}
