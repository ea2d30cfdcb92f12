package system

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRepositoryFollowsTheInstalledCeph(t *testing.T) {
	require.NoError(t, repositoryArgs{Ceph: "test"}.Validate())
	for want, installed := range map[string]map[string]string{"reef": {"ceph-osd": "18.2.7-pve1"}, "tentacle": {"ceph-common": "20.2.0-pve1"}, "squid": {"ceph-common": "17.2.8-pve2"}} {
		require.Equal(t, want, repositoryState{packages: installed}.cephRelease())
	}
}

func TestTheRepositoryOfAnUnknownCephIsNotChanged(t *testing.T) {
	for _, name := range []string{"ceph-osd", "ceph-common"} {
		s := repositoryState{codename: "trixie", packages: map[string]string{"pve-manager": "9.2.11", name: "21.2.0-pve1"}}
		require.ErrorContains(t, repositoryArgs{Ceph: "test", CephRelease: "tentacle"}.refuse("pve1", s), "21.2.0")
	}
}
