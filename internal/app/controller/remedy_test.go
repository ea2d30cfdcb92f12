package controller

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestStoredAcceptedNames(t *testing.T) {
	stored := []byte(`{"accept":["links:pve2:1","zfs:*"]}`)
	var m journal.Meta
	require.NoError(t, json.Unmarshal(stored, &m))
	fromNodes := localizeMeta(exportMeta(m, func(text string) string { return text }), nil, nil)
	require.Equal(t, []string{"links:pve2:1", "time:pve1"}, Request{Accept: []string{"time:pve1"}}.withRecordedRun(fromNodes).Accept)

	saved := SavedPlan{plan: &engine.Plan{}}
	require.NoError(t, json.Unmarshal(stored, &saved))
	require.Equal(t, m.Accept, saved.Request(Request{}).Accept)
	require.Equal(t, "Planned with: --accept links:pve2:1 --accept 'zfs:*'\n", saved.plannedWithLine())
}

func TestAnAcceptanceLastsForTheRunThatBeganWithIt(t *testing.T) {
	began := time.Date(2027, 2, 1, 23, 0, 0, 0, time.Local)
	store := &journal.Store{Dir: t.TempDir(), Now: func() time.Time { return began }}
	run, err := store.Create(journal.Meta{Command: "apply"})
	require.NoError(t, err)
	s := session{
		c: &Controller{Now: func() time.Time { return began.Add(2 * time.Hour) }}, run: run, past: &event.History{},
		doc: &runbooks.Document{Acceptances: []checks.Acceptance{{Name: "time:pve1", Until: "2027-02-01"}}},
	}
	require.Empty(t, s.acceptances())
	s.past.Changes = 1
	require.Len(t, s.acceptances(), 1)
	require.NoError(t, run.Close())
}
