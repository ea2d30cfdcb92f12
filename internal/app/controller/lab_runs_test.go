package controller

import (
	"testing"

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
	require.NoError(t, c.keepToLab(Request{}, store, run.ID()))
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
