package controller

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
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

func TestALabAndRealHostsShareNoTemporaryChanges(t *testing.T) {
	dir := t.TempDir()
	labs := []string{"a"}
	c := &Controller{StateDir: func() (string, error) { return dir, nil }, Labs: func() []string { return labs }}
	store, err := c.Store()
	require.NoError(t, err)
	leaveChange := func(m journal.Meta) []string {
		run, err := store.Create(m)
		require.NoError(t, err)
		undo := event.UndoRegistered{ID: "pve1/noout", Undo: module.Undo{Host: "pve1"}}
		require.NoError(t, run.Handle(t.Context(), event.Event{Run: run.ID(), Host: "pve1", Body: undo}))
		require.NoError(t, run.Close())
		return []string{run.ID()}
	}
	released := func(r Request) []string {
		selection := Selection{RunsAndHosts: []string{"pve1"}}
		scoped, err := c.loadStoreForRevert(t.Context(), r, selection)
		require.NoError(t, err)
		pending, err := store.Pending()
		require.NoError(t, err)
		return runsOf(choosePending(scoped, pending, selection))
	}
	inStatus := func(r Request) []string {
		site := &monitoredSite{}
		site.Request = r
		site.doc = &runbooks.Document{Site: &inventory.Site{}}
		left, err := (&Monitor{c: c}).leftInCluster(site, &inventory.Cluster{Nodes: []string{"pve1"}})
		require.NoError(t, err)
		return runsOf(left)
	}

	inLab := leaveChange(journal.Meta{Command: "apply", Lab: true, LabID: "a"})
	require.Empty(t, inStatus(Request{}))
	require.Equal(t, inLab, released(Request{}), "the site has only its lab")
	labs = nil
	require.Empty(t, released(Request{}), "the lab has stopped")

	onHosts := leaveChange(journal.Meta{Command: "apply"})
	resumed, err := c.chooseRun(t.Context(), store, "", Request{})
	require.NoError(t, err)
	require.Equal(t, onHosts[0], resumed)
	labs = []string{"a"}
	for _, list := range []func(Request) []string{released, inStatus} {
		require.Equal(t, onHosts, list(Request{}))
		require.Equal(t, inLab, list(Request{Lab: true}))
	}
}
