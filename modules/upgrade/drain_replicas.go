package upgrade

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// reviewAllReplicas calls reviewReplicas for each drain of the simulated run p, and adds the warnings to p. A drain that may not
// be needed is not refused: the run asks again after the download.
func (w *world) reviewAllReplicas(ctx context.Context, t module.Target, p *rolling.Proof, nodes []rolling.Node) (all module.Refusals) {
	steps := p.Steps()
	for _, step := range steps {
		warnings, refusals := w.reviewReplicas(ctx, t, step.Guests, len(steps) > 1)
		p.Needless = append(p.Needless, warnings...)
		for _, refusal := range refusals {
			if maySkipDrain(nodes, step.Node) {
				p.Warnings = append(p.Warnings, stopsIfDrained+refusal.Saw)
			} else {
				all = append(all, refusal)
			}
		}
	}
	return all
}

// reviewReplicas warns of the replicas that a drain has to sync first. It refuses those whose job is disabled. A job that
// fails is not ready, although a run tries it once more. takesLong says that hours may pass before the drain.
func (w *world) reviewReplicas(ctx context.Context, t module.Target, plans []rolling.Plan, takesLong bool) (warnings []pve.Finding, refusals module.Refusals) {
	for _, p := range plans {
		g, _ := w.Guest(p.ID)
		if p.Fate != rolling.Moves || p.From != g.Node {
			continue
		}
		r, stale := moves.FindStaleReplica(ctx, t, w.Site, g, p.To)
		if takesLong && !stale && r.Job.Disabled { // The drain would refuse it, in the middle of the run.
			r.State, r.Why, stale = guest.Old, "the job is disabled, so nothing keeps the replica current until the migration", true
		}
		switch {
		case !stale, r.Passing && readiness.IsCheck(ctx):
		case r.State == guest.Old && !r.Job.Disabled: // a slow schedule is no fault
		case r.Job.Disabled, r.State == guest.Failing && readiness.IsCheck(ctx):
			refusals = append(refusals, accept.RefuseProblem(t, accept.PolicyOf(t), r.Problem, moves.RefuseReplica(g, r))...)
		default:
			t.Warn(g.Node, g.String()+": "+r.String()+". The drain syncs it first, and stops if that fails")
			warnings = append(warnings, pve.Finding{Name: r.Problem.Name(), Saw: r.String(), Remedy: "pvesr schedule-now " + r.Job.ID})
		}
	}
	return warnings, refusals
}

// busyReplicaTargets returns the nodes that the block is working on in parallel, and that have the replicas of all blocked guests.
// The block avoids such pairs of nodes, but somebody may start a guest afterwards.
func (w *world) busyReplicaTargets(plans []rolling.Plan, b *module.Block) (busy []string) {
	if b == nil {
		return nil
	}
	for _, p := range plans {
		if len(p.Blocks) == 0 {
			continue
		}
		g, _ := w.Guest(p.ID)
		target, found := lists.Find(b.Away, func(node string) bool {
			_, replicated := g.JobTo(node)
			return replicated
		})
		if !found {
			return nil
		}
		busy = lists.AppendNew(busy, target)
	}
	return busy
}

// syncHAReplicas prepares the migrations that maintenance mode starts.
func (w *world) syncHAReplicas(ctx context.Context, t module.Target, plans []rolling.Plan, args drainArgs) error {
	for _, p := range plans {
		if g, _ := w.Guest(p.ID); p.ByHA {
			if err := moves.SyncReplica(ctx, t, w.Site, g, p.To, args.Move); err != nil {
				return module.Untouched(err)
			}
		}
	}
	return nil
}
