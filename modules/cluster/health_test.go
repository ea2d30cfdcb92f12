package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

// What passes by itself is waited for, as long as the task says.
func TestHealthWaitsForWhatPasses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 3, nil)
		tgt.Form()
		m := healthModule()
		_, err := tgt.Plan(m, `within = "10m"`)
		require.NoError(t, err)
		off := lab.Fault{Kind: "power-off", Target: "pve3"}
		id, err := tgt.Lab.AddFault(off)
		require.NoError(t, err)
		tgt.Eventually("pve1", `[ "$(grep -c '"online": 1' /etc/pve/.members)" = 2 ]`)
		_, err = tgt.Plan(m, "")
		require.ErrorContains(t, err, "pve3")
		tgt.RunID = ""
		_, err = tgt.Plan(m, `within = "1h"`)
		require.ErrorContains(t, err, "pve3", "a plan waits for nothing")
		tgt.RunID = "run1"
		_, err = tgt.Plan(m, `within = "20s"`)
		require.ErrorContains(t, err, "no critical finding")
		require.NoError(t, tgt.Lab.ClearFault(id))
		_, err = tgt.Plan(m, `within = "20m"`)
		require.NoError(t, err)
	})
}

func TestHealthAsksBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 2, nil)
		tgt.Form()
		tgt.Earlier = []module.Planned{
			traits.Planned("upgrade", forecast.Installs|forecast.Upgrades, module.Change{}),
		}
		tgt.Must("pve1", "systemctl stop pveproxy")
		_, err := tgt.Plan(healthModule(), "ask_before = true")
		require.ErrorContains(t, err, "--accept services:pve1:pveproxy")

		tgt.Fault(lab.Fault{Kind: "boot-full", Target: "pve1"})
		_, err = tgt.Plan(healthModule(), "ask_before = true")
		require.ErrorContains(t, err, "/boot is 96 % full")
		_, err = tgt.Plan(healthModule(), "")
		require.NoError(t, err)

		tgt.Must("pve2", "mkdir -p /var/lib/pxrun; echo {} >"+drainrecord.File)
		_, err = tgt.Plan(healthModule(), "ask_before = true")
		require.NoError(t, err, "a run that is resumed may begin")
	})
}

func TestOnlyTheHealthCheckOfAnUpgradeToleratesAHarmlessState(t *testing.T) {
	for _, c := range []struct {
		args        healthArgs
		safe, stops bool
	}{
		{healthArgs{FailOn: "critical", AskBefore: true}, true, false},
		{healthArgs{FailOn: "critical", AskBefore: true}, false, true},
		{healthArgs{FailOn: "warning", AskBefore: true}, true, true},
		{healthArgs{FailOn: "critical"}, true, true},
	} {
		var r health.Report
		r.Findings = []pve.Finding{{Severity: pve.Critical, UpgradeSafe: c.safe}}
		closing, warnings := c.args.gate(r, checks.Policy{})
		require.Equal(t, c.stops, len(closing) == 1, c)
		require.Equal(t, !c.stops, len(warnings) == 1, c)
	}
}
