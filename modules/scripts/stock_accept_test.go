package scripts_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
)

func TestTheZFSGatePassesOnlyTheAcceptedPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve1 := labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].Pools = []string{"tank"} })
		pve1.Fault(lab.Fault{Kind: "zfs-pool", Target: "pve1", Value: "tank:degraded"})
		gate := labkit.Only(t, scripts.All(), "gate")
		args := testkit.Args(t, gate, "script = \"pxrun:zfs_health\"\nwithin = \"0s\"")
		pve1.Accepted = []string{"zfs:pve2:tank"}
		_, err := gate.Plan(t.Context(), pve1, args)
		require.ErrorContains(t, err, "(zfs:pve1:tank)")
		pve1.Accepted = []string{"zfs:pve1:tank"}
		_, err = gate.Plan(t.Context(), pve1, args)
		require.NoError(t, err)
	})
}
