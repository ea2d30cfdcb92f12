package guestconf_test

import (
	"strings"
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

func TestTheLastingEffectsOfAnEdit(t *testing.T) {
	grown := func(disk, before, set string) guestconf.Edit {
		return guestconf.Edit{
			Set: map[string]string{disk: set}, Resize: []guestconf.Resize{{Disk: disk, Size: "20G"}},
			Fields: []guestconf.Field{{Name: disk + ".size", Before: before, After: "20G"}},
		}
	}
	for name, tt := range map[string]struct {
		edit  guestconf.Edit
		lasts string
	}{
		"a disk grows":            {grown("scsi0", "10G", ""), "scsi0 .* 10G to 20G"},
		"a mount point grows":     {grown("mp1", "10G", ""), "mp1 .* 10G to 20G"},
		"an old volume is sized":  {grown("scsi1", "", "tank:vm-100-disk-3"), "scsi1 .* 20G"},
		"a new image is sized":    {grown("scsi1", "", "tank:0,import-from=local:import/a.qcow2"), "^$"},
		"cloud-init starts again": {guestconf.Edit{Fields: []guestconf.Field{{Name: "name", When: guestconf.NewInstance}}}, "host keys"},
		"more memory":             {guestconf.Edit{Fields: []guestconf.Field{{Name: "memory", When: guestconf.NextStart}}}, "^$"},
	} {
		require.Regexp(t, tt.lasts, strings.Join(tt.edit.Lasting(guest.Guest{Kind: guest.VM, ID: 100}), "; "), name)
	}
}
