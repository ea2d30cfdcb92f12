package kernel

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// As 42e63911 stores them.
func TestStoredSettings(t *testing.T) {
	require.Equal(t, "/var/lib/pxrun/kernel-settings", noteFile)
	n := parseNote("argument iommu a\nblacklist nouveau a\nload vfio a\nmenu timeout a\noption zfs.zfs_arc_max b\n" +
		"todo initramfs\ntodo loader\n")
	require.Equal(t, Values{
		{Argument, "iommu"}: "a", {Blacklist, "nouveau"}: "a", {Load, "vfio"}: "a", {Menu, "timeout"}: "a", ARCMax: "b",
	}, n.boots)
	require.Equal(t, []string{stepInitramfs, stepLoader}, n.steps)
}
