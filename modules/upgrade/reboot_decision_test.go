package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

func TestMajorRebootByStage(t *testing.T) {
	var s start
	s.Running, s.Pin = "6.8.12-9-pve", "6.8.12-9-pve"
	for _, stage := range []major.Stage{major.Old, major.Switched, major.Torn} {
		d, err := decideMajor(s, stage, rebootArgs{}, "run", true)
		require.NoError(t, err)
		require.NotEmpty(t, d.predicted)
		_, err = decideMajor(s, stage, rebootArgs{}, "run", false)
		require.ErrorContains(t, err, "not completely installed")
	}
	_, err := decideMajor(s, major.Installed, rebootArgs{}, "run", false)
	require.ErrorContains(t, err, "would use 6.8.12-9-pve again")

	s.Since = []string{"intel-microcode"}
	d, err := decideMajor(s, major.New, rebootArgs{}, "run", false)
	require.NoError(t, err)
	require.False(t, d.restart, "other reasons are for a rolling upgrade")
}

func TestUpgradedVerdictsNeedProof(t *testing.T) {
	for maps, ok := range map[string]bool{"/usr/lib/libfuse3.so.3.17.2": true, "/usr/lib/libfuse.so.2.9.9": false, "cat: /run/lxcfs.pid: No such file": false} {
		verdicts := upgradedVerdicts(frame.Of(map[string]frame.Answer{checkLXCFS: {Text: []byte(maps)}}))
		require.False(t, verdicts[0].OK, "the release was not read")
		require.Equal(t, ok, verdicts[1].OK, maps)
	}
}

func TestAPinnedKernelReplacesTheExpectedOne(t *testing.T) {
	sent := frame.Answer{Text: []byte("# " + sentFile + "\nrun r\nboot_id before\nkernel 6.8\nexpect 7.0\nat 1\n")}
	for build, ok := range map[string]bool{"6.8\n": false, "6.8\npinned\n": true} {
		var f gates.Facts
		f.States = []pve.NodeState{{}}
		f.Own = frame.Of(map[string]frame.Answer{"sent": sent, "kernel_build": {Text: []byte(build)}})
		v, known := kernelOf(f, "r")
		require.True(t, known)
		require.Equal(t, ok, v.OK, build)
	}
}
