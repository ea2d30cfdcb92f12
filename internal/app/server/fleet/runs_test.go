package fleet_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/stretchr/testify/require"
)

// bubble runs a test in simulated time, which also finds goroutines that outlive the fleet.
func bubble(t *testing.T, test func(t *testing.T, w *fleettest.World), options ...func(*fleet.Config)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, fleettest.New(t, options...)) })
}

// pass lets simulated time pass.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errorOf[T any](_ T, err error) error { return err }

func ids(page fleet.RunPage) (all []string) {
	for _, r := range page.Runs {
		all = append(all, r.ID)
	}
	return all
}

func TestRunsAreFilteredAndPaged(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		foreign := w.Finished(event.OK, func(m *journal.Meta) { m.Files, m.Cluster, m.Runbook = []string{"/srv/other"}, "test", "other" })
		failed := w.Finished(event.Failed, func(m *journal.Meta) { m.Schedule, m.Files = "weekly", []string{filepath.Join(w.Dir, "site.hcl")} })
		waiting := w.Begin(func(m *journal.Meta) { m.Controller = "Grace@desk" })
		waiting.Ask("pve2")
		for q, want := range map[fleet.RunQuery][]string{
			{Limit: -1}:          {waiting.ID(), failed, foreign},
			{Site: "north"}:      {waiting.ID(), failed},
			{Cluster: "test"}:    {foreign},
			{Runbook: "other"}:   {foreign},
			{Schedule: "weekly"}: {failed},
			{Status: "failed"}:   {failed},
			{Status: "running"}:  {waiting.ID()},
			{Status: "waiting"}:  {waiting.ID()},
			{Text: " gRACE"}:     {waiting.ID()},
			{Text: "nothing"}:    nil,
		} {
			require.Equal(t, want, ids(w.Fleet.Runs(q)), "%+v", q)
		}
		first := w.Fleet.Runs(fleet.RunQuery{Limit: 2})
		w.Begin() // does not shift the next page
		second := w.Fleet.Runs(fleet.RunQuery{Limit: 1, Before: first.Next})
		require.Equal(t, []string{foreign}, ids(second))
		require.Empty(t, second.Next)
		require.Equal(t, map[string]int{"ok": 1, "failed": 1, "waiting": 1, "running": 1}, second.ByStatus)
	})
}

func TestListFollowsOtherProcesses(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		changed := w.Fleet.Changed()
		fleettest.Fill(t, w.Store.Dir, w.Dir, 260)
		<-changed
		pass(0)
		all := must(w.Store.IDs())
		require.Len(t, must(w.Store.Prune(journal.Policy{Count: 259, Age: 2595 * time.Minute})), 1)
		require.NoError(t, os.RemoveAll(w.Store.Folder(all[1])))
		require.NoError(t, os.WriteFile(filepath.Join(w.Store.Folder(all[2]), "meta.json"), []byte("{"), 0o600))
		old, _, err := w.Store.Resume(all[205])
		require.NoError(t, err)
		pass(2 * time.Second)
		require.Equal(t, 258, w.Fleet.Runs(fleet.RunQuery{}).Total)
		require.True(t, must(w.Fleet.Report(all[0])).OutputRemoved)
		require.Equal(t, all[205:206], ids(w.Fleet.Runs(fleet.RunQuery{Status: "running"})))
		require.NoError(t, old.Close())
		pass(time.Second)
		require.Zero(t, w.Fleet.Runs(fleet.RunQuery{Status: "running"}).Total)
	})
}

func TestOnlyWholeIDsNameRuns(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		run, f := w.Begin().ID(), w.Fleet
		for _, id := range []string{"", "last", run[:10], "../runs/" + run} {
			for _, err := range []error{
				errorOf(f.Run(id)), errorOf(f.Report(id)), errorOf(f.RunPlan(id)), errorOf(f.Logs(id)), errorOf(f.Follow(t.Context(), id, "")),
				f.Cancel(t.Context(), "ada", id, false), f.Answer(t.Context(), "ada", id, "1", true), errorOf(f.Resume(t.Context(), "ada", id, fleet.ResumeRequest{})),
			} {
				require.ErrorIs(t, err, fleet.ErrNotFound, id)
			}
		}
	})
}

func TestAnswerIsForTheQuestionThatWasShown(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		r := w.Begin()
		answer := r.Ask("pve1")
		shown := must(w.Fleet.Run(r.ID())).Question.ID
		require.ErrorIs(t, w.Fleet.Answer(t.Context(), "ada", r.ID(), "", true), fleet.ErrInvalid)
		require.ErrorIs(t, w.Fleet.Answer(t.Context(), "", r.ID(), shown, true), fleet.ErrInvalid)
		require.NoError(t, w.Fleet.Answer(t.Context(), "ada", r.ID(), shown, true))
		require.ErrorIs(t, w.Fleet.Answer(t.Context(), "bob", r.ID(), shown, false), fleet.ErrConflict)
		require.Equal(t, "ada via pxrun@server", (<-answer).By)

		answer = r.Ask("pve2")
		require.ErrorIs(t, w.Fleet.Answer(t.Context(), "bob", r.ID(), shown, true), fleet.ErrConflict)
		require.NoError(t, w.Fleet.Answer(t.Context(), "bob", r.ID(), must(w.Fleet.Run(r.ID())).Question.ID, false))
		require.False(t, (<-answer).Yes)
	})
}

func TestCancelAndResumeNameTheirPerson(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		r := w.Begin()
		require.NoError(t, w.Fleet.Cancel(t.Context(), "ada", r.ID(), true))
		got, _ := r.Cancellation()
		require.Equal(t, journal.Cancellation{By: "ada via pxrun@server", Now: true}, got)
		r.End(event.Cancelled)
		require.ErrorIs(t, w.Fleet.Cancel(t.Context(), "ada", r.ID(), false), fleet.ErrConflict)
		require.Equal(t, fleet.Started{Run: r.ID()}, must(w.Fleet.Resume(t.Context(), "bob", r.ID(), fleet.ResumeRequest{})))
		require.Equal(t, "bob via pxrun@server", w.Orders()[0].Owner)
	})
}

func TestResumeIsNoWayAroundApproval(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		unapproved := func(ends ...event.Status) string {
			run := must(w.Store.Create(journal.Meta{Command: "apply", Files: []string{w.Dir}}))
			for _, status := range ends {
				require.NoError(t, run.Handle(t.Context(), event.Event{Body: event.RunDone{Status: status}}))
			}
			require.NoError(t, run.Close())
			return run.ID()
		}
		for name, id := range map[string]string{
			"running":              w.Begin().ID(),
			"done":                 w.Finished(event.Changed),
			"declined":             unapproved(event.Cancelled),
			"killed at the prompt": unapproved(),
			"script":               w.Finished(event.Failed, func(m *journal.Meta) { m.Command = "run" }),
			"of a lab":             w.Finished(event.Failed, func(m *journal.Meta) { m.Lab = true }),
			"of other files":       w.Finished(event.Failed, func(m *journal.Meta) { m.Files = []string{"/srv/other"} }),
		} {
			require.ErrorIs(t, errorOf(w.Fleet.Resume(t.Context(), "ada", id, fleet.ResumeRequest{})), fleet.ErrConflict, name)
		}
	})
}

func TestSlowStartGoesOnAndIsNotRepeated(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		require.True(t, must(w.Fleet.StartSchedule(t.Context(), "ada", "north", "weekly", false)).Pending)
		require.ErrorContains(t, errorOf(w.Fleet.StartSchedule(t.Context(), "bob", "north", "weekly", false)), "already starting")
	}, func(cfg *fleet.Config) {
		cfg.Start = func(ctx context.Context, _ background.Order) (background.Outcome, error) {
			<-ctx.Done()
			return background.Outcome{}, ctx.Err()
		}
	})
}

func TestClusterShowsTemporaryChangesUntilAnotherRunRevertsThem(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		r := w.Begin()
		r.Emit("greeting", "pve1", event.UndoRegistered{ID: "drain", Undo: module.Undo{Host: "pve1"}})
		r.End(event.Failed)
		pass(10 * time.Second)
		require.Len(t, w.Fleet.Clusters()[0].Left, 1)
		release := w.Begin()
		release.Emit("", "pve1", event.UndoDone{ID: "drain", Of: r.ID()})
		release.End(event.Changed)
		pass(10 * time.Second)
		require.Empty(t, w.Fleet.Clusters()[0].Left)
	})
}

func TestReplacedRunIsNotResumed(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		old := w.Finished(event.Failed)
		require.True(t, must(w.Fleet.Run(old)).CanResume)
		require.NoError(t, engine.SystemClock().Sleep(t.Context(), time.Second))
		w.Finished(event.Changed)
		require.False(t, must(w.Fleet.Run(old)).CanResume)
		require.ErrorIs(t, errorOf(w.Fleet.Resume(t.Context(), "ada", old, fleet.ResumeRequest{})), fleet.ErrConflict)
	})
}
