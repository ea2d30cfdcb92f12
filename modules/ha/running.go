package ha

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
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

// refuseHalfMade refuses to start the guests whose creation was cut off, unless an earlier task finishes it.
func (w *world) refuseHalfMade(ctx context.Context, t module.Target, args haResourceArgs) (refusals module.Refusals, err error) {
	var ids []int
	earlier := forecast.Of(t)
	for _, sid := range args.Resources {
		r, managed := w.Resource(sid)
		if managed && w.held[sid] { // its state stays
			continue
		}
		finish := fmt.Sprintf("guest/%d/finish", guestID(sid))
		if g, there := w.Guest(sid); there && g.Running != "running" && r.State != "started" && !earlier.Changes(finish) {
			ids = append(ids, guestID(sid))
		}
	}
	if len(ids) == 0 || args.State != "started" || args.Ensure == "absent" {
		return nil, nil
	}
	conn, err := t.Conn(ctx, w.actor)
	if err != nil {
		return nil, err
	}
	site, _, err := guest.ReadWhole(ctx, w.actor, conn, ids...)
	if err != nil {
		return nil, err
	}
	if why := site.Missing("configs"); why != "" {
		return nil, fmt.Errorf("%s: %s", w.actor, why)
	}
	for _, g := range site.Guests {
		if g.Unfinished {
			refusals = append(refusals, &module.Refusal{
				Host: g.Node, Gate: "start " + g.String(), Saw: fmt.Sprintf("the creation of %s is not finished", g),
				Want: "a complete guest", Look: fmt.Sprintf("%s config %d", g.Kind.Tool(), g.ID), Fix: guest.FinishFirst,
			})
		}
	}
	return refusals, nil
}

func askNode(ctx context.Context, t module.Target, node string, sids []string) map[string]string {
	said := map[string]string{}
	running, err := members.Read(ctx, t, node, guest.ReadRunning)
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
