package ceph_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

func TestNewerReleaseIsCalledNewer(t *testing.T) {
	const version = "99.2.0"
	step, _ := ceph.StepTo("tentacle")
	require.Equal(t, ceph.Newer(version), step.JudgeCluster(&ceph.Running{Processes: []ceph.Process{{Version: version}}}))
	require.Equal(t, ceph.Newer(version), step.JudgeNode(map[string]string{"pve-manager": "9.2.1", "ceph-base": version}))
	require.Contains(t, ceph.Unfinished{To: "99"}.Remedy(), "update pxrun")
	require.True(t, ceph.HasNewCipher(version))
	require.Equal(t, ceph.Offered(releases.PVE.Last(), ""), ceph.Offered(99, ""))
}
