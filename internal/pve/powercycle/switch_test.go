package powercycle

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/bmc"
	"github.com/stretchr/testify/require"
)

func TestOnlyADeadNodeLosesItsPower(t *testing.T) {
	silent, member := []reach.Result{{}}, lifeSigns{clustered: true, asked: true}
	require.NoError(t, member.dead(silent))
	require.NoError(t, lifeSigns{}.dead(silent))
	require.Error(t, member.dead([]reach.Result{{}, {Answer: "ping"}}))
	require.Error(t, lifeSigns{clustered: true, asked: true, online: true}.dead(silent))
	require.Error(t, lifeSigns{clustered: true}.dead(silent))
	require.Error(t, lifeSigns{}.dead(nil))
}

func TestAGrantHoldsForItsRunAndController(t *testing.T) {
	for text, want := range map[string]bool{
		"100\n160 198.51.100.1 R":     true,
		"900\n160 198.51.100.1 R":     true,
		"9000\n160 198.51.100.1 R":    false,
		"100\n160 198.51.100.2 R":     false,
		"100\n160 198.51.100.1 other": false,
		"100":                         false,
	} {
		_, valid := dueIn(text, "198.51.100.1", "R")
		require.Equal(t, want, valid, text)
	}
}

func TestOnlyTheOwnControllerIsUsedAndOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const own, other = "198.51.100.11", "198.51.100.12"
		ctx := t.Context()
		tgt := labkit.New(t, 2, func(s *lab.Spec) {
			s.Hosts[0].BMC, s.Hosts[1].BMC = &bmc.Spec{Address: own}, &bmc.Spec{Address: other}
			s.Hosts[0].Packages, s.Hosts[1].Packages = []string{"ipmitool"}, []string{"ipmitool"}
		})
		declared := &inventory.BMC{
			Address: netip.MustParseAddr(other), User: "u", Password: secret.New("p"), Interface: "lanplus", PowerCycle: true,
		}
		tgt.All[0].Node.BMC = declared
		_, err := Prove(ctx, tgt, "pve1", declared)
		require.ErrorContains(t, err, "not at "+other)
		declared.Address = netip.MustParseAddr(own)
		first, err := Prove(ctx, tgt, "pve1", declared)
		require.NoError(t, err)
		require.NoError(t, first.Grant(ctx, tgt, "R", time.Minute))

		tgt.Fault(lab.Fault{Kind: "bmc-deaf", Target: "pve1"})
		tgt.Fault(lab.Fault{Kind: "partition", Value: "pve1|pve2"})
		resumed, due := Granted(ctx, tgt, "R", "pve1")
		require.InDelta(t, 60, due.Seconds(), 5)
		require.NoError(t, resumed.Cycle(ctx, tgt))
		require.ErrorContains(t, first.Cycle(ctx, tgt), "claim the single permitted power cycle")
	})
}
