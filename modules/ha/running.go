package ha

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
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
	guests, err := w.readGuests(ctx, t, ids)
	for _, g := range guests {
		if g.Unfinished {
			refusals = append(refusals, &module.Refusal{
				Host: g.Node, Gate: "start " + g.String(), Saw: fmt.Sprintf("the creation of %s is not finished", g),
				Want: "a complete guest", Look: fmt.Sprintf("%s config %d", g.Kind.Tool(), g.ID), Fix: guest.FinishFirst,
			})
		}
	}
	return refusals, err
}

// awaitingData returns the guests that were restored without some of their data, and that nobody has started since.
// It reports that the change is left out for these guests.
func (w *world) awaitingData(ctx context.Context, t module.Target, change string, sids []string) (waiting []string, err error) {
	var guests []guest.Guest
	var ids []int
	for _, sid := range sids {
		id := guestID(sid)
		if added, ok := w.earlier.Added[id]; ok {
			guests = append(guests, added)
		} else if g, there := w.Guest(sid); there && g.Running != "running" && !forecast.Of(t).Changes(sitegate.CreationID(id)) {
			ids = append(ids, id)
		}
	}
	if len(ids) > 0 {
		existing, err := w.readGuests(ctx, t, ids)
		if err != nil {
			return nil, err
		}
		guests = append(guests, lists.Filter(existing, func(g guest.Guest) bool { return slices.Contains(ids, g.ID) })...)
	}
	for _, g := range guests {
		if g.MissingData == "" || askNode(ctx, t, g.Node, []string{g.SID()})[g.SID()] == "running" {
			continue
		}
		waiting = append(waiting, g.SID())
		subject := change + " of " + g.SID()
		t.Output().Found(finding.Finding{
			Subject: subject, State: finding.Pending, Text: fmt.Sprintf("%s is skipped: %s stays stopped without the data of %s", subject, g, g.MissingData),
			Fix: fmt.Sprintf("if the guest may run, start it on %s (%s start %d), and apply again", g.Node, g.Kind.Tool(), g.ID),
		})
	}
	return waiting, nil
}

// readGuests reads the configs of some guests.
func (w *world) readGuests(ctx context.Context, t module.Target, ids []int) ([]guest.Guest, error) {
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
	return site.Guests, nil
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
