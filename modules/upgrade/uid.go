package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// A guest that has a uid cannot go back to older versions (guest.Versions.DropsUID). moves.Move removes it before a migration
// of pxrun. This file removes it before the HA manager or the undo of a drain moves a guest, and before apt rolls a node back.

func (plan rollback) dropsUIDs() bool {
	manager, _ := plan.Packages.Find("pve-manager")
	return guest.Versions{Manager: manager.From}.DropsUID(guest.Versions{Manager: manager.To})
}

// removeUIDsForHA precedes the maintenance mode of a rollback's drain.
func (w *world) removeUIDsForHA(ctx context.Context, t module.Target, plans []rolling.Plan) error {
	for _, p := range plans {
		if g, _ := w.Guest(p.ID); p.ByHA && t.Upgrade().RollsBack() {
			if err := moves.RemoveUIDFor(ctx, t, w.Site, g, p.To); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeNewUIDs follows a failed attempt of the HA manager. A guest gets a uid again when it arrives or starts on the node.
func (f *evacuation) removeNewUIDs(ctx context.Context, t module.Target) error {
	isOlder := func(node string) bool { return f.drain.w.DropsUID(f.node, node) }
	if len(f.failed) == 0 || !t.Upgrade().RollsBack() || !slices.ContainsFunc(t.Cluster().Nodes, isOlder) {
		return nil
	}
	failed := lists.Map(f.failed, func(sid string) guest.Guest { return guest.Named(ha.Guest{SID: sid, Node: f.node}) })
	return moves.RemoveUIDs(ctx, t, f.node, failed...)
}

// removeUIDsForRevert precedes the undos of a node's drain. If it fails, they report the guests that stay away.
func removeUIDsForRevert(ctx context.Context, t module.Target, node string, l *ledger) {
	site, err := moves.Read(ctx, t, node)
	if err != nil {
		return
	}
	away := lists.Filter(site.Guests, func(g guest.Guest) bool {
		_, drained := l.Find(g.SID())
		return drained && g.HasUID && g.Node != node && (g.Kind == guest.CT || g.ByHA()) // A revert leaves other VMs on a newer node.
	})
	if len(away) == 0 {
		return
	}
	moves.AskNodes(ctx, t, site, append(lists.Map(away, func(g guest.Guest) string { return g.Node }), node))
	for _, g := range away {
		if err := moves.RemoveUIDFor(ctx, t, site, g, node); err != nil {
			t.Warn(g.Node, err.Error())
		}
	}
}
