package controller

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestReleasingANodeLeavesTheDrainOfAnotherInPlace(t *testing.T) {
	onPve2 := module.Undo{Host: "pve2"}
	for _, id := range []string{"pve1/maintenance", "pve1/noout", "pve1/drain/vm:101"} {
		drain := event.Pending{ID: id, Undo: onPve2}
		require.True(t, matchesUndo(drain, "pve1"), id)
		require.False(t, matchesUndo(drain, "pve2"), id)
	}
	require.True(t, matchesUndo(event.Pending{ID: "qdevice/remove", Undo: onPve2}, "pve2"))
}
