package guest_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestSetChangesOnlyTheMediumOfADrive(t *testing.T) {
	const empty, iso = "none,media=cdrom", "local:iso/a.iso,media=cdrom"
	const disk, cloudInit = "local-lvm:vm-100-disk-0,size=8G", "local-lvm:vm-100-cloudinit,media=cdrom"
	for _, c := range []struct {
		current, pending, want string
		refused, changes       bool
	}{
		{current: iso, pending: iso, want: empty, changes: true},
		{current: empty, pending: empty, want: iso, changes: true},
		{want: iso, changes: true},
		{current: iso + ",size=600M", pending: iso + ",size=600M", want: "file=" + iso},
		{current: disk, pending: disk, want: empty, refused: true},
		{current: disk, want: empty, refused: true},
		{current: empty, pending: disk, want: iso, refused: true},
		{current: cloudInit, pending: cloudInit, want: empty, refused: true},
		{want: "local-lvm:cloudinit,media=cdrom", refused: true},
		{want: "local-lvm:8,media=cdrom", refused: true},
		{want: "local:iso/a.iso", refused: true},
	} {
		d := guest.Detail{Current: map[string]string{"ide2": c.current}, Options: map[string]string{"ide2": c.pending}}
		d.ID, d.Kind = 100, guest.VM
		step, err := guest.Set{"ide2": c.want}.Decide(d)
		require.Equal(t, c.refused, err != nil, "%+v: %v", c, err)
		require.Equal(t, c.changes, step != nil, "%+v", c)
	}
}

func TestSetNamesTheFormThatEjects(t *testing.T) {
	for key, drive := range map[string]string{"cdrom": "ide2", "sata1": "sata1"} {
		d := guest.Detail{Options: map[string]string{drive: "local:iso/a.iso,media=cdrom"}}
		d.ID, d.Kind = 100, guest.VM
		_, err := guest.Set{key: "none"}.Decide(d)
		require.ErrorContains(t, err, "set "+drive+` to "none,media=cdrom"`)
	}
}
