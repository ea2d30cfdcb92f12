package provision

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file asks who depends on a guest that restarts for its changes.

func inquiryAbout(t module.Target, g guest.Guest) gates.Inquiry {
	q := gates.AboutGuest(t.Site(), t.Conn, t.Cluster().Name, g)
	q.Policy, q.Readings = accept.PolicyOf(t), gates.SharedReadings(t)
	return q
}

// refuseDependents is for the plan. Clients that an earlier task stops do not count. A drift check restarts nothing.
func (p *planning) refuseDependents(g guest.Guest) error {
	if p.comparing {
		return nil
	}
	q := inquiryAbout(p.t, g)
	q.WillBeOff = func(client guest.Guest) (off bool) {
		for _, power := range forecast.Each[forecast.Power](forecast.Of(p.t)) {
			if power.Guest == client.ID {
				off = power.Status == stateStopped
			}
		}
		return off
	}
	if refusals := q.Look(p.ctx).Refusals(p.t, g.Node, "restart "+g.String()); len(refusals) > 0 {
		return refusals
	}
	return nil
}

// awaitDependents is for the moment before the restart.
func awaitDependents(ctx context.Context, t module.Target, g guest.Guest) error {
	left, _, err := inquiryAbout(t, g).Await(ctx, t, 0, gates.BackupWait(t))
	if refusals := left.Refusals(t, g.Node, "restart "+g.String()); len(refusals) > 0 {
		return refusals
	}
	return err
}
