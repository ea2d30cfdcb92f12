package controller

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/stretchr/testify/require"
)

func undoOf(run, node, what string) event.Pending {
	return event.Pending{Run: run, ID: node + "/" + what, Undo: module.Undo{Host: node}}
}

func TestTheUndoOfALaterRunsHookFindsTheNodeInService(t *testing.T) {
	hook := func(id string) event.Pending {
		return event.Pending{Run: "B", ID: id, Undo: module.Undo{Host: "pve1", Origin: &undo.Origin{Host: "pve1"}}}
	}
	first, maintenance, second := undoOf("A", "pve1", "ledger"), undoOf("A", "pve1", "maintenance"), undoOf("B", "pve1", "ledger")
	require.Equal(t,
		[]event.Pending{hook("before"), first, maintenance, second, hook("after")},
		inDrainOrder([]event.Pending{first, maintenance, hook("before"), second, hook("after")}))
}

func TestTheReleaseOfARunLeavesTheManualWorkOfAnother(t *testing.T) {
	all := []event.Pending{undoOf("A", "pve1", "ledger"), undoOf("B", "pve1", "hold")}
	require.Equal(t, engine.ExitRefused, ExitCode(refuseReserved(all, all[:1])))
	require.NoError(t, refuseReserved(all, all))
}

func TestAnUnfitNodeOnlyStartsItsGuests(t *testing.T) {
	start, migrate := undoOf("A", "pve1", "drain/vm:100"), undoOf("A", "pve1", "drain/vm:101")
	start.Undo.Guest = &module.Moved{From: "pve1", To: "pve1"}
	migrate.Undo.Guest = &module.Moved{From: "pve3", To: "pve1"}
	healthy := undoOf("A", "pve2", "maintenance")
	scope := releaseScope{
		undos:   []event.Pending{undoOf("A", "pve3", "flag"), undoOf("A", "pve1", "maintenance"), migrate, start, healthy},
		drained: []drainrecord.Facts{{Node: "pve1"}, {Node: "pve2"}},
	}
	permitted, withheld := unfitNodes{{name: "pve1", permits: startsGuest}}.split(scope)
	require.Equal(t, []event.Pending{start, healthy}, permitted)
	require.Equal(t, scope.undos[:3], withheld)
}
