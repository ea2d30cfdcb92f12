package ha

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// ask has the guests' own nodes say whether they run: what the cluster has heard is up to ten seconds old, and HA starts or
// stops a guest by what is requested. Of managed guests, only those that state stops are asked for. What no node answers
// for counts as not known.
func (w *world) ask(ctx context.Context, t module.Target, sids []string, state string) {
	byNode := map[string][]string{}
	for _, sid := range sids {
		r, managed := w.Resource(sid)
		if managed && (r.Stops() || !(ha.Resource{State: state}).Stops()) || w.earlier.Status[guestID(sid)] != "" {
			continue
		}
		if g, there := w.Guest(sid); there && !g.Template {
			byNode[g.Node] = append(byNode[g.Node], sid)
		}
	}
	for node, asked := range byNode {
		said := askNode(ctx, t, node, asked)
		for i, g := range w.Guests {
			if slices.Contains(asked, g.SID) {
				w.Guests[i].Running = said[g.SID]
			}
		}
	}
}

func askNode(ctx context.Context, t module.Target, node string, sids []string) map[string]string {
	said := map[string]string{}
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return said
	}
	running, err := guest.ReadRunning(ctx, node, conn)
	if err != nil {
		return said
	}
	for _, sid := range sids {
		said[sid] = "stopped"
	}
	for id, kind := range running {
		said[guest.Guest{ID: id, Kind: kind}.SID()] = "running"
	}
	return said
}
