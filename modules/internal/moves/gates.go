package moves

import (
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Gated describes a guest for sitegate.GuardRestart.
func Gated(g guest.Guest) sitegate.Guest {
	return sitegate.Guest{ID: g.ID, Node: g.Node, Tags: g.Tags}
}
