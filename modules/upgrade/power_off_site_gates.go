package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/sourcegraph/conc/iter"
)

// Users can declare their own safety checks in gate blocks. This file runs them before the shutdown of a whole cluster.
// A gate whose check fails is "closed".

// siteGates returns the site's gate blocks for the reachable nodes. It returns none after a partial stop, which would
// itself make these gates fail.
func (s *clusterStop) siteGates(t module.Target) []module.Gate {
	all := slices.DeleteFunc(module.GatesOf(t), func(g module.Gate) bool {
		// A gate may take long, so it is not asked if its failure is accepted anyway.
		return slices.Contains(s.unreachableNodes, g.Host) || s.policy(t).Allows(siteGateProblem(g))
	})
	if len(all) == 0 {
		return nil
	}
	// The shutdown record of an earlier stop lists the guests that ran before it.
	stillDown := func(g guest.Guest) bool { return s.record.Has(power.Ran, g.SID()) && !s.runs(g) }
	if len(s.guestsWhere(stillDown)) > 0 {
		t.Warn("", fmt.Sprintf("the site's gates (safety checks) are skipped: guests are still down after the cluster stop of %s",
			s.record.Since()))
		return nil
	}
	return all
}

// checkSiteGates checks the gates in parallel, and returns a refusal for each closed gate.
func checkSiteGates(ctx context.Context, all []module.Gate) module.Refusals {
	parallel := iter.Mapper[module.Gate, *module.Refusal]{MaxGoroutines: len(all)}
	refusals := parallel.Map(all, func(g *module.Gate) *module.Refusal { return refuseClosedSiteGate(ctx, g) })
	return slices.DeleteFunc(refusals, func(r *module.Refusal) bool { return r == nil })
}

// refuseClosedSiteGate returns nil if the gate passes.
func refuseClosedSiteGate(ctx context.Context, g *module.Gate) *module.Refusal {
	err := g.Ask(ctx)
	if err == nil {
		return nil
	}
	r := module.Refusal{Saw: err.Error()}
	if own, ok := errors.AsType[*module.Refusal](err); ok {
		r = *own
	}
	r.Host, r.Gate, r.Fix = g.Host, stopGate, ""
	r.Saw = fmt.Sprintf("the gate %q is closed: %s", g.Name, r.Saw)
	return accept.Named(&r, siteGateProblem(*g))
}

// siteGateProblem returns the name by which a user accepts that a gate is closed. ignore = ["gates"] accepts all of them.
func siteGateProblem(g module.Gate) checks.Problem {
	p := shutdownProblem("gate:" + g.Name + ":" + g.Host)
	p.Legacy = "gates"
	return p
}
