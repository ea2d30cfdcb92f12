package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestARevertStartsAMemberButRestartsNone(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		for _, id := range []int{101, 102} {
			spec := onSAN(id)
			spec.Type, spec.Tags = "lxc", []string{"db"}
			addGuest(t, tgt, "pve2", spec)
		}
		changes, err := drainModule().Plan(t.Context(), gatedTarget{Target: tgt}, testkit.Args(t, drainModule(), everyGuestReturns))
		require.NoError(t, err)
		require.NoError(t, tgt.Apply(changes))
		away := tgt.Lab.Guests().Where(101)
		tgt.Must(tgt.Lab.Guests().Where(102)[0], "lxc-stop -n 102 --kill")
		revertAll(t, tgt, changes)
		require.Equal(t, away, tgt.Lab.Guests().Where(101))
		require.Len(t, tgt.Lab.Guests().Where(102), 1)
	})
}

func TestAnHAMemberReturnsUnlessItsFailbackIsOff(t *testing.T) {
	g := underHA(memberOn("pve1", 101), "started", "started")
	f := filling{node: "pve2", w: worldOf(g), apart: rolling.Apart{"db"}}
	require.False(t, f.failsBack(g))
	f.w.HA.Resources[0].Failback = true
	require.True(t, f.failsBack(g))
	require.False(t, f.failsBack(untagged(g)))
}
