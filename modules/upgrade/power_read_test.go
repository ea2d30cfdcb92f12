package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/legacy"
	"github.com/stretchr/testify/assert"
)

func TestPowerStepsMatchReleasedPlans(t *testing.T) {
	for _, tt := range []struct{ released, shown string }{
		{"record on all nodes which guests run", "save the list of running guests on all nodes"},
		{"stop the HA services, so that no guest moves and no node is fenced", "stop the HA services, so that no guest migrates and no node is fenced"},
		{"set Ceph's noout", "set Ceph's noout flag"},
		{"unset Ceph's noout", "unset Ceph's noout flag"},
		{
			"shut down all guests and power off pve1 within 5m, whatever the gates and other runs say",
			"shut down all guests and power off pve1 within 5m, even if gates are closed or other runs are active",
		},
		{
			"withdraw the order to power off from pve1; wake pve2 or wait until somebody switches them on; wait for quorum",
			"cancel the scheduled power-off of pve1; wake pve2 or wait for a manual power-on; wait for quorum",
		},
		{
			"start the guests that the stop has recorded, and revert its settings",
			"start the guests that ran before the cluster stopped, and revert the temporary settings",
		},
		{"wait until Ceph serves all data", "wait until all Ceph data is available"},
		{"verify, and remove the record of the stop of 2026-01-02", "verify the cluster start, and remove the shutdown record of 2026-01-02"},
	} {
		c := powerStep("pve1", "step", tt.shown, nil)
		assert.Equal(t, tt.released, legacy.WithReleasedPhrases(c, module.Change{Summary: tt.released}).Summary)
	}
}
