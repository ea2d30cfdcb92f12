package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestScenarioARollbackMeetsDeadDaemons(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt, nodes := rebootLab(t, func(*lab.Spec) {}), []string{"pve1", "pve2", "pve3"}
		tgt.Must("pve2", "systemctl stop pve-ha-lrm")
		tgt.Must("pve3", "systemctl stop pve-ha-lrm corosync")
		tgt.Eventually("pve1", `grep -q '"online": 0' /etc/pve/.members`)
		w, err := readClusterWithRecords(t.Context(), tgt, "", nil)
		require.NoError(t, err)
		require.Empty(t, w.refuseDisconnectedNodes(nodes[:2]))
		require.Contains(t, w.refuseDisconnectedNodes(nodes)[0].Fix, `hosts = ["pve3"]`)

		require.Empty(t, w.planHAAgentStarts(t.Context(), tgt, nodes), "without HA guests")
		w.Guests = []guest.Guest{{ID: 100, Managed: guest.Managed{State: "started"}}}
		starts := w.planHAAgentStarts(t.Context(), tgt, nodes)
		require.Equal(t, []string{"pve2/agent"}, ids(starts))
		require.NoError(t, starts[0].Apply(t.Context(), tgt))
		require.Empty(t, w.planHAAgentStarts(t.Context(), tgt, nodes))
	})
}
