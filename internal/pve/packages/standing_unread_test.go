package packages

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

// A running package manager excuses unfinished packages. No other check depends on the list of processes.
func TestUnreadProcessesExcuseNothing(t *testing.T) {
	objections := func(processes string) Objections {
		s, err := ReadStanding(frame.Join(map[string]frame.Answer{
			"os": {}, "files": {}, "subscription": {}, "selections": {}, "audit": {}, "busy": {Text: []byte(processes)},
		}))
		require.NoError(t, err)
		s.Unfinished = []Broken{{Name: "a", State: "half-installed"}}
		return StandingObjections(s, Limits{})
	}
	require.Greater(t, len(objections("a new format\n")), len(objections("12 dpkg dpkg -i a.deb\n")))
}
