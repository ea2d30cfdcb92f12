package upgrade

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestThePlanRefusesWhatTheGatesWouldStopAt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		problems := func() []string {
			r := module.Roll{Planning: true, MaxUnavailable: 1, Hosts: []module.RollHost{{Name: "pve1"}, {Name: "pve2"}}}
			c, err := drainer{nobody, nobody}.roll(t.Context(), tgt, r)
			require.NoError(t, err)
			return lists.Map(c.Refusals, func(r *module.Refusal) string { return r.Problem })
		}
		require.Empty(t, problems())
		_, err := tgt.Lab.AddFault(lab.Fault{Kind: "skew", Target: "pve3", Value: "20s"})
		require.NoError(t, err)
		require.Equal(t, []string{"time:pve3+apart"}, problems())
	})
}

func TestANodeInServiceNeedNotBeHealthyForARelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		waits := func(arguments string) bool {
			changes, err := tgt.Plan(nodeHealthy(), arguments)
			require.NoError(t, err)
			return len(changes) > 0
		}
		tgt.Must("pve2", "systemctl stop pvestatd")
		require.True(t, waits(""))
		require.False(t, waits("only_drained = true"))
		tgt.Must("pve2", "mkdir -p "+notesDir+"; echo {} >"+ledgerFile)
		require.True(t, waits("only_drained = true"))
	})
}

func TestReleaseSaysHowToEndAForeignMaintenance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		tgt.Must("pve2", "qm create 900 && ha-manager add vm:900 --state stopped")
		tgt.Eventually("pve2", "ha-manager status | grep -q master")
		tgt.Must("pve2", "ha-manager crm-command node-maintenance enable pve2")
		tgt.Eventually("pve2", "ha-manager status | grep -q maintenance")
		changes, err := tgt.Plan(nodeHealthy(), "only_drained = true")
		require.NoError(t, err)
		require.Empty(t, changes)
		require.Contains(t, fmt.Sprint(tgt.Warnings()), "node-maintenance disable pve2")
	})
}

func TestThePlanRefusesOnlyALockWithoutATask(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		addGuest(t, tgt, "pve2", onSAN(101))
		tgt.Fault(lab.Fault{Kind: "hang", Target: "pve2", Phase: "backup:run"})
		tgt.Must("pve2", "systemd-run -q vzdump 100 --storage local")
		tgt.Eventually("pve2", "qm config 100 | grep -q ^lock")
		require.Empty(t, blockRefusals(t, tgt, drainArgs{}))

		tgt.Fault(lab.Fault{Kind: "guest-lock", Target: "pve2", Value: "101:snapshot"})
		refusals := blockRefusals(t, tgt, drainArgs{})
		require.Len(t, refusals, 1)
		require.Equal(t, "locked:vm101", refusals[0].Problem)
		require.Empty(t, refusals[0].Override)
	})
}
