package gates

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// After a short power cut the manager still has the guest as started and running, while the LRM waits for its old lock.
func TestHAIsNotAtRestUntilItsGuestsRunAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 3, func(s *lab.Spec) { s.Hosts[0].Guests = []guest.Spec{{ID: 100, Running: true}} })
		tgt.Form()
		tgt.Must("pve1", "systemctl stop pve-ha-crm && ha-manager add vm:100") // the master is elsewhere
		tgt.Eventually("pve2", "grep -q running /etc/pve/ha/manager_status")
		gate := func(node string) Verdict { return Read(t.Context(), tgt, node, ReadOptions{}).ha(Options{}) }

		tgt.Lab.Machine("pve1").PowerOff()
		tgt.Lab.Machine("pve1").PowerOn()
		tgt.Eventually("pve2", "grep -q wait_for_agent_lock /etc/pve/nodes/pve1/lrm_status")
		tgt.Eventually("pve1", "true")
		require.Equal(t, "the HA agent of pve1 has not started vm:100 yet", gate("pve1").Saw)
		require.Equal(t, "vm:100 is waiting for the HA agent of pve1, which is in state wait_for_agent_lock", gate("pve2").Saw)

		tgt.Eventually("pve2", "grep -q vm:100 /etc/pve/nodes/pve1/lrm_status")
		require.True(t, gate("pve1").OK)
		require.True(t, gate("pve2").OK)
	})
}
