package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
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
		tgt.SiteGates = dbGate(nil)
		changes, err := tgt.Plan(drainModule(), everyGuestReturns)
		require.NoError(t, err)
		require.NoError(t, tgt.Apply(changes))
		away := tgt.Lab.Guests().Where(101)
		tgt.Must(tgt.Lab.Guests().Where(102)[0], "lxc-stop -n 102 --kill")
		require.NoError(t, revertWithEngine(tgt, changes))
		require.Equal(t, away, tgt.Lab.Guests().Where(101))
		require.Len(t, tgt.Lab.Guests().Where(102), 1)
	})
}

func TestADrainWaitsForTheShareOfARestartedMember(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		spec := onSAN(101)
		spec.Type = "lxc"
		addGuest(t, tgt, "pve2", spec)
		w, err := look(t.Context(), tgt, "pve2", nil)
		require.NoError(t, err)
		w.servers.Roles = infra.Roles{101: {"mount:pve3:/mnt/missing"}}
		e := emptying{node: "pve2", w: w, args: *testkit.Args(t, drainModule(), everyGuestReturns).(*drainArgs), doubts: &suspectMigrations{}}
		restart := rolling.Plan{ID: 101, Fate: rolling.Moves, Policy: rolling.RestartContainer, Way: guest.Restart, To: "pve1"}
		require.NoError(t, tgt.Apply(e.planRestarts(tgt, &pacer{}, []rolling.Plan{restart})))
		require.Len(t, tgt.Warnings(), 1, "the wait has timed out")
		require.Contains(t, tgt.Warnings()[0], "/mnt/missing")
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
