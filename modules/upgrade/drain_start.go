package upgrade

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/provision"
)

// guestsToStop returns the IDs of the guests that a drain shuts down. If the node reboots, it includes the guests that
// go down with the node.
func (a drainArgs) guestsToStop(plans []rolling.Plan, reboots bool) (ids []int) {
	for _, p := range plans {
		withNode := p.Deferred || p.Fate == rolling.Stays && p.Policy == rolling.Leave
		if withNode && reboots || !withNode && p.Fate == rolling.StopsIt {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// guestsToStop returns the IDs of all guests that stop in the simulated run p.
func (b blockArgs) guestsToStop(p rolling.Proof) (ids []int) {
	for _, step := range p.Steps() {
		if a := b.of(step.Node); !slices.Contains(a.Ignore, gates.CannotStart) { // its drain records what is ignored
			ids = append(ids, a.guestsToStop(step.Guests, step.Reboot != rolling.No)...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// guestsAllowedToStayDown are the guests that a run stops even if they cannot start again.
func (b blockArgs) guestsAllowedToStayDown(t module.Target, p rolling.Proof) (ids []int) {
	policy := accept.PolicyOf(t)
	for _, step := range p.Steps() {
		ignored := slices.Contains(b.of(step.Node).Ignore, gates.CannotStart)
		for _, g := range step.Guests {
			if !g.Stopping() || g.Fate == rolling.Moves {
				continue
			}
			if ignored || policy.WouldAllow(pve.CannotStartProblem(problemSubject(guest.Guest{Kind: g.Kind, ID: g.ID}))) {
				ids = append(ids, g.ID)
			}
		}
	}
	return ids
}

// findUnstartable checks whether some guests could start again. A check that fails is left to refuseToStop.
func (w *world) findUnstartable(ctx context.Context, t module.Target, ids []int) map[int]checks.Diagnosis {
	failures := map[int]checks.Diagnosis{}
	refusals := provision.StartRefusals(ctx, t, ids...)
	for _, id := range ids {
		g, _ := w.Guest(id)
		name := pve.CannotStartProblem(problemSubject(g)).Name()
		if r, found := lists.Find(refusals, func(r *module.Refusal) bool { return r.Problem == name }); found {
			failures[id] = checks.Diagnosis{Saw: r.Saw, Fix: r.Fix}
		}
	}
	return failures
}

// refuseToStop refuses the guests that could not start again.
func refuseToStop(ctx context.Context, t module.Target, policy checks.Policy, ids []int) module.Refusals {
	return refuseUnstartable(t, policy, "a guest could not start again", provision.StartRefusals(ctx, t, ids...))
}

// refuseUnstartable applies a policy to the result of provision.StartRefusals.
func refuseUnstartable(t module.Target, policy checks.Policy, gate string, found module.Refusals) (refusals module.Refusals) {
	for _, r := range found {
		_, subject, _ := strings.Cut(r.Problem, ":")
		p := pve.CannotStartProblem(cmp.Or(subject, "unknown"))
		p.Legacy = gates.CannotStart
		r.Gate = gate
		refusals = append(refusals, accept.RefuseProblem(t, policy, p, r)...)
	}
	return refusals
}

// mayStayDown reports whether the run has taken a guest down, and accepts that it does not start again.
func mayStayDown(t module.Target, l ledger, g guest.Guest) bool {
	was, _ := l.Find(g.SID())
	takenDown := was.DownWithNode()
	return takenDown && !g.ByHA() && accept.PolicyOf(t).Allows(pve.CannotStartProblem(problemSubject(g)))
}

// problemSubject returns the form in which a guest appears in a problem's name.
func problemSubject(g guest.Guest) string { return rolling.GuestProblem(g.SID()).Subject }
