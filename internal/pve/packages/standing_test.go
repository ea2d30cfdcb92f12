package packages

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAHalfInstalledPackageIsAFaultOnceDpkgHasEnded(t *testing.T) {
	s := State{Unfinished: []Broken{{Name: "libc6", State: "half-installed"}}}
	require.Len(t, StandingObjections(s, Limits{}).Only("dpkg"), 1)
	s.Busy = []string{"dpkg (process 7)"}
	require.Empty(t, StandingObjections(s, Limits{}))
}

func TestAnAssumedKernelNeedsSpace(t *testing.T) {
	s := State{Free: map[string]Space{"/": {Mount: "/", Free: 1 << 30}}, ESPs: []ESP{{UUID: "A", Free: 1 << 20}}}
	require.Len(t, SpaceForKernel(s, Limits{FreeRoot: 2 << 30}), 1)
	require.Len(t, SpaceForKernel(s, Limits{FreeBoot: defaultFreeBoot}), 1)
	require.Empty(t, SpaceForKernel(s, Limits{FreeBoot: defaultFreeBoot, RemovesKernels: true}))
	require.Empty(t, SpaceForKernel(s, Limits{FreeBoot: defaultFreeBoot, Holds: []string{"kernel"}}))
}
