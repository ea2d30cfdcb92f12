package incident

import (
	"fmt"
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
			require.Equal(t, c.mayPass, c.found && found[0].MayBeTemporary(), "%s of the %s", name, restarts)
		}
	}
}

func TestATryUnderWayIsOnlyADoubt(t *testing.T) {
	for pid, doubt := range map[int]bool{0: false, 4711: true} {
		state := fmt.Sprintf(`{"101":{"local/pve1":{"fail_count":1,"last_try":%d,"pid":%d,"error":"old"}}}`, second(900).Unix(), pid)
		found, err := find(nil, func(w *world) { w.pve2.text["i_replication"] = state })
		require.NoError(t, err)
		require.Len(t, found, 1)
		require.Equal(t, doubt, found[0].MayBeTemporary(), pid)
	}
}
