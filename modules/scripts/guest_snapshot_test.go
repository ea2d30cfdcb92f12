package scripts

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestStoredRunOfASnapshot(t *testing.T) {
	for text, want := range map[string][2]string{
		"Taken by pxrun in run 20270105-a1.":           {"", "20270105-a1"},
		"a\nb\n\nTaken by pxrun in run 20270105-a1.\n": {"a\nb", "20270105-a1"},
		"before the update":                            {"before the update", ""},
	} {
		description, run := cutRunLine(text)
		require.Equal(t, want, [2]string{description, run})
	}
}

func TestOnlyTheRunsOwnSnapshotCountsAsTaken(t *testing.T) {
	g := &scriptGuest{c: &cluster{}}
	judge := func(name, description string) error {
		d := guest.Detail{Guest: guest.Guest{Kind: guest.CT, ID: 200}, History: []guest.Snapshot{{Name: name, Description: description}}}
		return g.refuseOldSnapshot("snapshot", d, "before")
	}
	require.NoError(t, judge("other", ""))
	require.NoError(t, judge("before", withRunLine("text", g.c.runID())))
	for _, description := range []string{"", withRunLine("text", "another")} {
		var refusals module.Refusals
		require.ErrorAs(t, judge("before", description), &refusals)
		require.Equal(t, "old_snapshot:ct200:before", refusals[0].Problem)
	}
}
