package guest

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheSnapshotOfARunningBackupDoesNotHoldAContainer(t *testing.T) {
	const disk = "rootfs: local-lvm:vm-100-disk-0,size=8G\n"
	const snapshot = "\n[vzdump]\n" + disk
	assert.Empty(t, Parse(CT, 100, "pve1", disk+"lock: backup\n"+snapshot).Volumes[0].Snapshot)
	assert.Equal(t, "vzdump", Parse(CT, 100, "pve1", disk+snapshot).Volumes[0].Snapshot, "an interrupted backup has left it")
}
