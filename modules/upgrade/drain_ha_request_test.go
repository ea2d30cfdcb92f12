package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestADrainWaitsUntilHASeesTheNode(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		version string
		seen    *ha.State
	}{
		"a request would be dropped": {version: "9.1.8"},
		"a request would be refused": {version: "9.3.1"},
		"the reading is out of date": {version: "9.3.1", seen: &ha.State{Manager: &ha.Manager{Nodes: map[string]string{"pve2": "online"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := drainLab(t, func(s *lab.Spec) {
					for i := range 3 {
						s.Hosts[i].PVE = test.version
					}
				})
				tgt.Lab.Machine("pve2").PowerOff()
				addGuest(t, tgt, "pve1", onSAN(100))
				tgt.Eventually("pve1", "ha-manager add vm:100")
				tgt.Eventually("pve1", "ha-manager status | grep -q 'vm:100 (pve1, started)'")
				tgt.Lab.Machine("pve2").PowerOn()

				f := &evacuation{node: "pve2", actor: "pve1"}
				require.NoError(t, f.maintenance(t.Context(), tgt, "enable", test.seen))
				tgt.Eventually("pve1", `grep -q '"pve2":"maintenance"' /etc/pve/ha/manager_status`)
			})
		})
	}
}

func TestWhichRequestsForMaintenanceHATakes(t *testing.T) {
	t.Parallel()
	m := &ha.Manager{
		Nodes:       map[string]string{"online": "online", "away": "unknown", "fenced": "fence", "held": "maintenance", "leaving": "maintenance"},
		Maintenance: []string{"held"},
	}
	for node, want := range map[string][2]bool{
		"online": {true, true}, "held": {true, true}, "away": {false, true}, "fenced": {false, true}, "leaving": {false, true}, "new": {},
	} {
		require.Equal(t, want, [2]bool{takesRequest(m, node, "enable") == nil, takesRequest(m, node, "disable") == nil}, node)
	}
}
