package storage_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/stretchr/testify/require"
)

func TestARecoveryChoosesAFinishedBackupAndPrefersAVerifiedOne(t *testing.T) {
	const day = 86400
	all, err := storage.ParseBackups([]byte(`[
		{"volid": "old", "vmid": 100, "ctime": 86400, "size": 9, "format": "pbs-vm", "verification": {"state": "ok"}},
		{"volid": "ninth", "vmid": 100, "ctime": 777600, "size": 9, "format": "pbs-vm"},
		{"volid": "verified", "vmid": 100, "ctime": 864000, "size": 9, "format": "pbs-vm", "verification": {"state": "ok"}},
		{"volid": "newer", "vmid": 100, "ctime": 950400, "size": 9, "format": "pbs-vm", "encrypted": "ab:cd"},
		{"volid": "damaged", "vmid": 100, "ctime": 1036800, "size": 9, "format": "pbs-vm", "verification": {"state": "failed"}},
		{"volid": "unfinished", "vmid": 100, "ctime": 1123200, "size": 1, "format": "pbs-vm"},
		{"volid": "empty", "vmid": 100, "ctime": 1209600, "size": 0, "format": "vma.zst"}
	]`))
	require.NoError(t, err)
	chosen := func(before time.Time, newest bool) storage.Backup {
		b, _ := storage.Choose(all, before, newest)
		return b
	}
	require.Equal(t, "verified", chosen(time.Time{}, false).Volume)
	require.Equal(t, "ninth", chosen(time.Unix(9*day, 0), false).Volume, "the verified one is more than a week older")
	require.Empty(t, chosen(time.Unix(day-1, 0), false).Volume)

	encrypted := chosen(time.Time{}, true)
	require.Equal(t, "newer", encrypted.Volume)
	require.True(t, encrypted.OpensWith("AB:CD"))
	require.False(t, encrypted.OpensWith("ab:ce"))
	require.False(t, encrypted.OpensWith(""))
}
