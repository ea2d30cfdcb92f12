package ceph

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

// As bfd8839 stores them.
func TestStoredSettings(t *testing.T) {
	u := upgrade{admin: "pve1", running: &ceph.Running{
		Filesystems: []ceph.MDSMap{{Name: "shared", MaxMDS: 1}},
		Notes: map[string]string{
			"pxrun/upgrade/noout":     "set",
			"pxrun/upgrade/fs/shared": "max_mds=2,allow_standby_replay=true",
		},
	}}
	changes := append(u.underNoout(nil), u.onOneRank(nil)...)
	require.Len(t, changes, 2)
	require.Equal(t, "pve1/ceph-restore/noout", changes[0].ID)
	require.Equal(t, "pve1/ceph-restore/fs/shared", changes[1].ID)
	require.Equal(t, []string{"shared", "2", "true"}, changes[1].Inputs)
}
