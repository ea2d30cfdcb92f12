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
