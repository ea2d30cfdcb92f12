package scripts_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
)

type accepting struct {
	*labkit.Target
	name string
}

func (a accepting) AcceptPolicy() checks.Policy {
	return checks.PolicyOf(checks.FromFlags([]string{a.name}), "")
}

func TestTheZFSGatePassesOnlyTheAcceptedPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve1 := labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].Pools = []string{"tank"} })
		pve1.Fault(lab.Fault{Kind: "zfs-pool", Target: "pve1", Value: "tank:degraded"})
		gate := labkit.Only(t, scripts.All(), "gate")
		args := testkit.Args(t, gate, "script = \"pxrun:zfs_health\"\nwithin = \"0s\"")
		_, err := gate.Plan(t.Context(), accepting{pve1, "zfs:pve2:tank"}, args)
		require.ErrorContains(t, err, "(zfs:pve1:tank)")
		_, err = gate.Plan(t.Context(), accepting{pve1, "zfs:pve1:tank"}, args)
		require.NoError(t, err)
	})
}
