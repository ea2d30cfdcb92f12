package cli

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestAnArchivedRunKeepsItsSummary(t *testing.T) {
	store := &journal.Store{Dir: t.TempDir(), Now: func() time.Time { return time.Now().AddDate(-1, 0, 0) }}
	run, err := store.Create(journal.Meta{Command: "apply", Runbook: "weekly"})
	require.NoError(t, err)
	for _, b := range []event.Body{event.RunStarted{Command: "apply", Runbook: "weekly"}, event.RunDone{Status: event.Failed}} {
		require.NoError(t, run.Handle(t.Context(), event.Event{Run: run.ID(), Time: store.Now(), Body: b}))
	}
	require.NoError(t, run.Close())
	archived, err := (&journal.Store{Dir: store.Dir}).Prune(journal.Policy{Age: time.Hour})
	require.NoError(t, err)
	require.Len(t, archived, 1)

	for _, args := range [][]string{{"runs"}, {"runs", "show", run.ID()}, {"report"}, {"report", "--html"}} {
		s, out, errs := quietStreams(t)
		require.Equal(t, exitOK, Main(append(args, "--state-dir", store.Dir), s), errs.String())
		require.Regexp(t, "(?i)failed", out.String(), args)
		require.Regexp(t, "output.* removed", out.String(), args)
	}
}
