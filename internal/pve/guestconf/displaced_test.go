package guestconf_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/stretchr/testify/require"
)

func TestWhereTheDiskOfAVacantSlotMayBe(t *testing.T) {
	const system, data = "scsi0: a:vm-100-disk-0,size=8G|", "a:vm-100-disk-1"
	disk := func(slot, size string) string { return `disk "` + slot + `" {|storage = "a"|size = "` + size + `"|}|` }
	for name, c := range map[string]struct{ have, task, found string }{
		"beside the system disk":    {system, disk("scsi1", "8G"), ""},
		"behind a larger disk":      {system + "scsi1: " + data + ",size=9G", disk("scsi2", "2G"), ""},
		"behind a smaller disk":     {system + "scsi1: " + data + ",size=1G", disk("scsi2", "2G"), ""},
		"beside a host's disk":      {system + "virtio0: /dev/sdb,size=1G", disk("scsi1", "2G"), ""},
		"moved, and to be grown":    {system + "virtio0: " + data + ",size=1G", disk("scsi1", "2G"), data},
		"moved up, and to be grown": {system + "scsi1: " + data + ",size=1G", disk("scsi0", "8G") + disk("scsi2", "2G"), data},
		"a system disk to be grown": {"virtio0: " + data + ",size=1G", disk("scsi0", "2G"), data},
		"moved, without a size":     {system + "virtio0: " + data, disk("scsi1", "2G"), data},
		"beside a declared disk":    {system + "scsi2: " + data + ",size=2G", disk("scsi1", "2G") + disk("scsi2", "2G"), ""},
		"on another bus, and grown": {system + "virtio0: " + data + ",size=3G", disk("scsi1", "2G"), data},
		"in an earlier slot":        {system + "scsi1: " + data + ",size=2G", disk("scsi10", "2G"), data},
		"an imported system disk":   {"virtio0: " + data + ",size=3G", `disk "scsi0" {|storage = "a"|image = "n:import/d.raw"|}`, data},
		"detached":                  {system + "unused0: " + data, disk("scsi1", "2G"), data},
		"attached by the task":      {system + "unused0: " + data, disk("scsi1", "2G") + `disk "scsi2" { volume = "` + data + `" }`, ""},
		"about to be detached":      {system + "scsi1: " + data + ",size=2G|[PENDING]|delete: scsi1", disk("scsi1", "2G"), ""},
	} {
		have, want := guestconf.Parse(vm, strings.ReplaceAll(c.have, "|", "\n")), wanted(t, vm, c.task)
		var found []string
		for _, slot := range want.Vacant(have) {
			found = slices.AppendSeq(found, maps.Keys(want.Displaced(have, slot, nil)))
		}
		require.Equal(t, c.found, strings.Join(found, " "), name)
	}
}

func TestALargeVolumeIsNoEFIDisk(t *testing.T) {
	have := guestconf.Parse(vm, "scsi0: a:9/base-9-disk-0.raw/100/vm-100-disk-0.qcow2,size=8G\n")
	stored := map[string]int64{"a:100/vm-100-disk-0.qcow2": 1 << 20, "a:100/vm-100-disk-1.raw": 1 << 30, "a:100/vm-100-disk-2.raw": 528 << 10}
	require.Equal(t, map[string]string{"a:100/vm-100-disk-2.raw": "is not attached to the guest"},
		wanted(t, vm, "uefi {}").Displaced(have, "efidisk0", stored))
}
