package system

import (
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestTheGuardOfClusterUnitsGoesByTheVerb(t *testing.T) {
	const idle = "pve\ncluster\nlrm {\"state\":\"wait_for_agent_lock\"}\n"
	for _, c := range []struct {
		args     serviceArgs
		activity string
		refused  bool
	}{
		{serviceArgs{Name: "corosync", State: "restarted"}, idle, true},
		{serviceArgs{Name: "corosync.service", State: "stopped"}, idle, true},
		{serviceArgs{Name: "corosync", Masked: new(true)}, idle, true},
		{serviceArgs{Name: "corosync", State: "reloaded"}, idle, false},
		{serviceArgs{Name: "pve-ha-lrm", State: "restarted"}, idle, false},
		{serviceArgs{Name: "pve-ha-lrm", State: "restarted"}, idle + "watchdog\n", true},
		{serviceArgs{Name: "pve-ha-lrm", State: "restarted"}, "pve\ncluster\n", true},
		{serviceArgs{Name: "chrony", State: "restarted"}, idle + "watchdog\n", false},
	} {
		steps, err := c.args.decide("pve1", unitState{load: "loaded", active: "active", file: "enabled"})
		require.NoError(t, err)
		require.Len(t, steps, 1)
		err = c.args.refuse("pve1", steps[0].verb, transport.Result{Stdout: []byte(c.activity)})
		require.Equal(t, c.refused, err != nil, "%s with %q: %v", steps[0].change.Summary, c.activity, err)
	}
}
