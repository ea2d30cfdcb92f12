package controller

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestTheLabApprovesNoRealRun(t *testing.T) {
	dir := t.TempDir()
	c := &Controller{StateDir: func() (string, error) { return dir, nil }}
	store, err := c.Store()
	require.NoError(t, err)
	run, err := store.Create(journal.Meta{Command: "apply"})
	require.NoError(t, err)
	_, _, err = c.ApproveOnly(t.Context(), Request{Lab: true}, run.ID(), "", true)
	require.ErrorContains(t, err, "works on real hosts")
	require.NoError(t, c.rejectRealRunInLab(Request{}, store, run.ID()))
	require.False(t, c.FollowsLab(Request{Lab: true}, ""))
	require.NoError(t, run.Close())
}

func TestANewLabHasOtherMachines(t *testing.T) {
	in := func(lab string) journal.Meta {
		return journal.Meta{Files: []string{"/site.hcl"}, Lab: true, LabID: lab}
	}
	require.False(t, sameMachines(in("a"), in("b")))
	require.True(t, sameMachines(in("a"), in("a")))
	require.True(t, sameMachines(in(""), in("a")), "an older record")
}

func TestNothingOfAnEarlierLabIsReleased(t *testing.T) {
	dir := t.TempDir()
	running := "old"
	c := &Controller{StateDir: func() (string, error) { return dir, nil }, Labs: func() []string { return []string{running} }}
	store, err := c.Store()
	require.NoError(t, err)
	run, err := store.Create(journal.Meta{Command: "apply", Lab: true, LabID: "old"})
	require.NoError(t, err)
	require.NoError(t, run.Handle(t.Context(), event.Event{Run: run.ID(), Host: "pve1", Body: event.UndoRegistered{ID: "pve1/noout"}}))
	require.NoError(t, run.Close())
	pending, err := store.Pending()
	require.NoError(t, err)
	require.Len(t, pending, 1)

	running = "new"
	pending, err = store.Pending()
	require.NoError(t, err)
	require.Empty(t, pending)
	require.ErrorContains(t, c.Revert(t.Context(), Request{}, Selection{RunsAndHosts: []string{run.ID()}}), "no longer runs")
}
