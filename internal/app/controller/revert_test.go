package controller

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestReleaseConnectsAsTheRunsDid(t *testing.T) {
	store, c := &journal.Store{Dir: t.TempDir()}, &Controller{Now: time.Now}
	files := []string{t.TempDir()}
	var left []event.Pending
	for _, lab := range []bool{false, true} {
		run, err := store.Create(journal.Meta{Files: files, Vars: map[string]string{"port": "2222"}, Lab: lab})
		require.NoError(t, err)
		require.NoError(t, run.Close())
		left = append(left, event.Pending{Run: run.ID(), ID: "first"}, event.Pending{Run: run.ID(), ID: "second"})
	}
	parts, err := c.groupUndosBySite(store, Request{}, Selection{All: true}, left)
	require.NoError(t, err)
	require.Len(t, parts, 2)
	require.Equal(t, left[2:], parts[0].chosen)
	require.Equal(t, Request{Files: files, Vars: []string{"port=2222"}, Lab: true}, Request{}.withRecordedSite(parts[0].site))
	require.False(t, parts[1].site.Lab)

	parts, err = c.groupUndosBySite(store, Request{}, Selection{RunsAndHosts: []string{left[0].Run}}, nil)
	require.NoError(t, err)
	require.Len(t, parts, 1, "a killed run may hold a lease")

	_, err = c.groupUndosBySite(store, Request{Lab: true}, Selection{All: true}, left)
	require.ErrorContains(t, err, "changed real hosts")
}
