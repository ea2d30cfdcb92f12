package provision

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/stretchr/testify/require"
)

func TestADriveThatExtendsTheBootOrderIsWrittenWithThatOrder(t *testing.T) {
	edit := guestconf.Edit{
		Set:      map[string]string{"memory": "512", "ide0": "none,media=cdrom"},
		Then:     map[string]string{"boot": "order=scsi0"},
		Appended: []string{"ide0"},
	}
	rest, drives := withoutAppended(edit)
	require.Equal(t, appendedDrives{[]string{"--ide0", "none,media=cdrom"}, "order=scsi0"}, drives)
	require.Equal(t, map[string]string{"memory": "512"}, rest.Set)
	require.Empty(t, rest.Then)
	require.Len(t, edit.Set, 2, "the plan's edit serves a second attempt")
}
