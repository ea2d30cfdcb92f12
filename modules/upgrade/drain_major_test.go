package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestMajorWorkCountsOnlyPackages(t *testing.T) {
	step := func(id string, versions forecast.Packages) module.Planned {
		return traits.Planned("major_install", forecast.Installs|forecast.Upgrades|forecast.NextRelease, module.Change{
			Host: "pve1", ID: "pve1/" + id, Intent: versions,
		})
	}
	steps := []module.Planned{step("sources", nil), step(Job, forecast.Packages{"pve-manager": "9.2.11", "apt": "3.0.4"}), step("finish", nil)}
	require.Equal(t, 2, workOf(module.RollHost{Work: steps}).Packages)
	require.Zero(t, workOf(module.RollHost{Work: steps[2:]}).Packages)
}
