package fleet_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/stretchr/testify/require"
)

func TestScenarioAClusterShowsTheDriftThatItsScheduleHasFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := serve(t, newLab(t, 1), labSite+`
schedule "watch" {
  runbook = runbook.hello
  action  = "drift"
  cron    = "0 2 * * SUN"
}`)
		require.Empty(t, must(w.Fleet.Cluster("north", "prod")).Drift)
		began := time.Now()
		s := must(scheduler.Open(t.Context(), w.cfg.Controller, controller.Request{Files: []string{w.Dir}}))
		require.NoError(t, s.Run(t.Context(), "watch", false, controller.NewInterrupts()))
		require.NoError(t, s.Close())
		pass(2 * time.Minute)
		found := must(w.Fleet.Cluster("north", "prod")).Drift
		require.Len(t, found, 1)
		require.Equal(t, "drift", found[0].Status)
		require.Equal(t, drift.Missing, found[0].Differences[0].Kind)
		require.WithinRange(t, found[0].Checked, began.Add(-time.Second), time.Now())
	})
}
