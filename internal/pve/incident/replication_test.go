package incident

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFailedReplicationIsExcusedOnlyByTheRebootThatItMet(t *testing.T) {
	const shutdown = 830 // the boot is a minute later
	for name, c := range map[string]struct {
		tried          int
		found, mayPass bool
	}{
		"before the shutdown":      {tried: 800, found: true, mayPass: true},
		"cut by the shutdown":      {tried: 827},
		"while the node was down":  {tried: 860},
		"after the node was back":  {tried: 900, found: true},
		"before it had the update": {tried: 30},
	} {
		for _, restarts := range []string{"source", "target"} {
			found, err := find(nil, func(w *world) {
				w.pve1.rebootByPxrun(shutdown)
				if restarts == "source" {
					w.pve1.replicationFails(c.tried, "pve2", "command 'zfs send' failed: exit code 1")
				} else {
					w.pve2.replicationFails(c.tried, "pve1", "command 'zfs send' failed: exit code 1")
				}
			})
			require.NoError(t, err)
			require.Equal(t, c.found, len(found) == 1, "%s of the %s", name, restarts)
			require.Equal(t, c.mayPass, c.found && found[0].MayPass(), "%s of the %s", name, restarts)
		}
	}
}
