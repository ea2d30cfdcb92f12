package web

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestScenarioTheOverviewShowsAnEndlessPauseAndThenItsProblem(t *testing.T) {
	const site = `
cluster "prod" {
  node "pve1" { address = "192.0.2.11" }
}
schedule "often" {
  runbook = runbook.rolling_upgrade
  cron    = "2,4 * * * *"
}
`
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, fleettest.Hosts(labkit.New(t, 1, nil).Conn), func(cfg *fleet.Config) {
			require.NoError(t, os.WriteFile(filepath.Join(cfg.Sites.Files[0], "north", "site.hcl"), []byte(site), 0o600))
			cfg.Controller.View = silentView{}
			cfg.Spawn = func(site controller.Request, name, _ string) (func() error, error) {
				s, err := scheduler.Open(t.Context(), cfg.Controller, site)
				return func() error { return s.Work(t.Context(), name, controller.NewInterrupts()) }, err
			}
		})
		_, err := w.Fleet.PauseSchedule(t.Context(), "ada", "north", "often", "", "")
		require.NoError(t, err)
		pass(3 * time.Minute)
		require.Regexp(t, `(?s)id="upcoming".*paused`, w.get("/"))
		require.NotContains(t, w.get("/"), `id="attention"`)
		pass(4 * time.Minute)
		require.Regexp(t, `id="stalled.*\n.*<code>schedule:often</code>`, w.get("/"))
	})
}
