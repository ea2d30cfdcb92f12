package guestconf_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/stretchr/testify/require"
)

func TestAnEditNamesTheDataThatItDestroys(t *testing.T) {
	const text = "scsi0: tank:vm-100-disk-0\nscsi1: tank:vm-100-disk-1,replicate=0\nscsi2: ceph:vm-100-disk-2\nunused0: tank:vm-100-disk-3\n"
	storages := []config.Section{{ID: "tank", Type: "zfspool"}, {ID: "ceph", Type: "rbd"}}
	for name, tt := range map[string]struct {
		key, value string // an empty value deletes the key
		jobs       int
		lost       string
	}{
		"an unused disk is removed": {"unused0", "", 0, "tank:vm-100-disk-3"},
		"a disk is detached":        {"scsi0", "", 1, ""},
		"replication ends":          {"scsi0", "tank:vm-100-disk-0,replicate=no", 1, "replicas of tank:vm-100-disk-0"},
		"there is no job":           {"scsi0", "tank:vm-100-disk-0,replicate=0", 0, ""},
		"it has ended before":       {"scsi1", "tank:vm-100-disk-1,replicate=0,ssd=1", 1, ""},
		"the disk is shared":        {"scsi2", "ceph:vm-100-disk-2,replicate=0", 1, ""},
		"another property":          {"scsi0", "tank:vm-100-disk-0,ssd=1", 1, ""},
	} {
		g := guest.Parse(guest.VM, 100, "pve1", text)
		g.Jobs = make([]guest.Job, tt.jobs)
		var c module.Change
		if tt.value == "" {
			guestconf.NoteLosses(&c, g, storages, nil, []string{tt.key})
		} else {
			guestconf.NoteLosses(&c, g, storages, map[string]string{tt.key: tt.value}, nil)
		}
		require.Contains(t, c.Final, tt.lost, name)
		require.Equal(t, tt.lost != "", c.Risk == module.RiskDestructive, name)
	}
}
