package scripts_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
)

func TestForbiddenSiteCodeIsNotRun(t *testing.T) {
	ctx := sitecode.Forbid(t.Context())
	m := scripted(t, "plan = function() error('ran') end, apply = function() end")
	_, err := m.Plan(ctx, target(t), m.NewArgs())
	require.NoError(t, err)
	_, err = m.Read(ctx, target(t), m.NewArgs())
	require.ErrorIs(t, err, sitecode.ErrSkipped)

	gate := labkit.Only(t, scripts.All(), "gate")
	changes, err := gate.Plan(ctx, target(t), testkit.Args(t, gate, `script = "pxrun:zfs_health"`))
	require.NoError(t, err)
	require.Len(t, changes, 1)
	require.Len(t, sitecode.Skipped(ctx), 2)
}
