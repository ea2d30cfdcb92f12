package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/provision"
)

// stopping are the guests that a drain shuts down, and those that go down with their node if that reboots.
func (a drainArgs) stopping(plans []rolling.Plan, reboots bool) (ids []int) {
	if slices.Contains(a.Ignore, gates.CannotStart) {
		return nil
	}
	for _, p := range plans {
		withNode := p.Deferred || p.Fate == rolling.Stays && p.Policy == rolling.Leave
		if withNode && reboots || !withNode && p.Fate == rolling.StopsIt {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// stopping are the guests that stop in a whole run.
func (b blockArgs) stopping(p rolling.Proof) (ids []int) {
	for _, step := range p.Steps() {
		ids = append(ids, b.of(step.Node).stopping(step.Guests, step.Reboot != rolling.No)...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// refuseToStop refuses the guests that could not start again.
func refuseToStop(ctx context.Context, t module.Target, ids []int) module.Refusals {
	refusals := provision.StartRefusals(ctx, t, ids...)
	for _, r := range refusals {
		r.Gate = "a guest could not start again"
		permit.Offer(r, permit.List("ignore", gates.CannotStart))
	}
	return refusals
}
