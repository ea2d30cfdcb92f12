package upgrade

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/provision"
)

// Under the policy auto, package rolling decides which containers stay on their node instead of migrating. This file keeps those
// decisions for the whole run, and lets a container migrate after all if it could not start again.

// decidedStays returns the run's decisions in the form of rolling.Situation.Stays. It is nil if no container may stay, because no
// later task would start the container again.
func decidedStays(t module.Target, nodes ...string) map[int]bool {
	if slices.ContainsFunc(nodes, func(node string) bool { return !t.Tasks().RunsLater("release", node) }) {
		return nil
	}
	decided, open := t.Upgrade().DecidedStays()
	if !open {
		return nil
	}
	stays := map[int]bool{}
	for _, id := range decided.Migrate {
		stays[id] = false
	}
	for _, id := range decided.Stay {
		stays[id] = true
	}
	return stays
}

// recordStays makes the decisions of a simulation binding.
func recordStays(t module.Target, stays map[int]bool) {
	if stays == nil {
		return
	}
	ids := slices.Sorted(maps.Keys(stays))
	t.Upgrade().DecideStays(lists.Filter(ids, func(id int) bool { return stays[id] }), lists.Filter(ids, func(id int) bool { return !stays[id] }))
}

// settledStays omits the migrations that a plan has chosen without knowing whether the nodes reboot. Without a reboot, a shutdown is
// much shorter, so the run chooses after the download, before it drains a node. bound are the decisions that are binding already.
func settledStays(stays, bound map[int]bool, nodes []rolling.Node, planning bool) map[int]bool {
	if !planning || !slices.ContainsFunc(nodes, func(n rolling.Node) bool { return n.Work.Reboot == rolling.Perhaps }) {
		return stays
	}
	settled := maps.Clone(stays)
	maps.DeleteFunc(settled, func(id int, staying bool) bool {
		_, isBound := bound[id]
		return !staying && !isBound
	})
	return settled
}

// slowToMigrate lists the containers that stay because of their downtime.
func slowToMigrate(plans []rolling.Plan) (ids []int) {
	for _, p := range plans {
		if p.SlowToMigrate {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// withdrawUnstartable lets those of the given containers migrate that could not start again, or all if the check fails. It reports
// whether it has changed stays.
func withdrawUnstartable(ctx context.Context, t module.Target, stays map[int]bool, ids []int) bool {
	refusals := provision.StartRefusals(ctx, t, ids...)
	for _, id := range ids {
		name := pve.CannotStartProblem(problemSubject(guest.Guest{Kind: guest.CT, ID: id})).Name()
		if slices.ContainsFunc(refusals, func(r *module.Refusal) bool { return r.Problem == name || r.Problem == "" }) {
			stays[id] = false
		}
	}
	return len(refusals) > 0
}

// proveWithStays simulates a run, and adds its decisions to s.Stays. A run checks only the start of newly chosen containers, because
// each drain checks its own again.
func proveWithStays(ctx context.Context, t module.Target, s *rolling.Situation, planning bool) rolling.Proof {
	var checked []int
	for id, stays := range s.Stays {
		if stays && !planning {
			checked = append(checked, id)
		}
	}
	for {
		p := rolling.Prove(*s)
		var staying []int
		for _, step := range p.Steps() {
			staying = append(staying, lists.Without(slowToMigrate(step.Guests), checked...)...)
		}
		if !withdrawUnstartable(ctx, t, s.Stays, staying) {
			s.Stays = p.Stays
			return p
		}
		checked = append(checked, staying...)
	}
}
