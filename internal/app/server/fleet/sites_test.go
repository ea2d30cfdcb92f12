package fleet_test

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func writeSite(t *testing.T, dir, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "site.hcl"), []byte(text), 0o600))
	pass(2 * time.Second)
}

func TestSitesFollowTheirFiles(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		books := must(w.Fleet.Site("north")).Runbooks
		require.Equal(t, fleet.Runbook{Name: "hello", Description: "Writes a greeting.", Cluster: "prod"}, books[0])
		require.NotEmpty(t, books[slices.IndexFunc(books, func(b fleet.Runbook) bool { return b.Name == "rolling_upgrade" })].Arguments)

		south := filepath.Join(w.Dir, "..", "south")
		run := w.Finished(event.OK, func(m *journal.Meta) { m.Files = []string{south} })
		writeSite(t, south, `cluster "prod" {`)
		require.Contains(t, must(w.Fleet.Site("south")).Error, "site.hcl:1")
		require.ErrorIs(t, errorOf(w.Fleet.StartPlan("ada", fleet.PlanRequest{Site: "south"})), fleet.ErrConflict)
		require.Equal(t, []string{run}, ids(w.Fleet.Runs(fleet.RunQuery{Site: "south"})))
		require.Len(t, w.Fleet.Clusters(), 1)
		require.NoError(t, w.Fleet.Ready())

		writeSite(t, south, fleettest.Site)
		require.Len(t, w.Fleet.Clusters(), 2)
		require.NoError(t, os.RemoveAll(south))
		pass(2 * time.Second)
		require.ErrorIs(t, errorOf(w.Fleet.Site("south")), fleet.ErrNotFound)
	})
}

func hang(ctx context.Context, host string) (transport.Conn, error) {
	<-ctx.Done()
	return nil, &transport.UnreachableError{Host: host, Cause: context.Cause(ctx)}
}

func TestClusterThatNeverAnswersKeepsNobodyWaiting(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		began, f := time.Now(), w.Fleet
		pass(0)
		require.Equal(t, fleet.HealthUnknown, f.Clusters()[0].Health)
		require.Len(t, f.Schedules()[0].Nights, 5)
		f.Reload(t.Context())
		for range 16 {
			must(f.StartPlan("ada", fleet.PlanRequest{Site: "north"}))
		}
		require.ErrorIs(t, errorOf(f.StartPlan("ada", fleet.PlanRequest{Site: "north"})), fleet.ErrBusy)
		require.Zero(t, time.Since(began))

		require.ErrorIs(t, errorOf(f.PauseSchedule(t.Context(), "ada", "north", "weekly", "", "")), fleet.ErrUnreachable)
		require.LessOrEqual(t, time.Since(began), 20*time.Second)
		planning := slices.DeleteFunc(f.Plans(), func(p fleet.Plan) bool { return p.State != fleet.PlanPlanning })
		require.Len(t, planning, 2)
		require.Contains(t, must(f.AwaitPlan(t.Context(), planning[0].ID)).Error, "no response")
		require.Equal(t, fleet.HealthUnreachable, f.Clusters()[0].Health)
		require.Equal(t, "unknown", f.Schedules()[0].State)
		require.NotEmpty(t, f.Sites()[0].RecordsError)
	}, fleettest.Hosts(hang))
}

func TestErrorsOfNodesAreRedacted(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		plan := must(w.Fleet.AwaitPlan(t.Context(), must(w.Fleet.StartPlan("ada", fleet.PlanRequest{Site: "north"})).ID))
		require.Equal(t, fleet.PlanBlocked, plan.State)
		require.ErrorIs(t, errorOf(w.Fleet.Apply("ada", plan.ID)), fleet.ErrConflict)
		pass(time.Minute)
		for _, value := range []any{plan, w.Fleet.Sites(), w.Fleet.Clusters(), w.Fleet.Schedules()} {
			text := string(must(json.Marshal(value)))
			require.Contains(t, text, secret.Masked)
			require.NotContains(t, text, "no route")
		}
	}, func(cfg *fleet.Config) { cfg.Controller.Secrets.Add(secret.New("no route")) })
}
