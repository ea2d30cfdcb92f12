package upgrade

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/modules/provision"
)

// A running guest is not always able to start again: for example, its ISO image may have been deleted. This file keeps
// a drain from shutting such a guest down, unless the user has accepted the problem "cannot_start".
//
// guestsToStop lists the guests that one drain would stop, guestsToStopInRun those of all drains, and refuseToStop
// checks them. The lists come from the simulation in package rolling. There, a Plan says what the user allows for one
// guest (Policy) and what happens to it (Fate), and a Proof holds the plans of all drains of a run.

// guestsToStop returns the IDs of the guests that a drain shuts down. If the node reboots, it includes the guests that
// go down with the node.
func (a drainArgs) guestsToStop(plans []rolling.Plan, reboots bool) (ids []int) {
	for _, p := range plans {
		stops := p.Fate == rolling.StopsIt
		leftRunning := p.Fate == rolling.Stays && p.Policy == rolling.Leave
		if leftRunning || p.Deferred { // a deferred shutdown happens just before the reboot
			stops = reboots
		}
		if stops {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// guestsToStopInRun returns the IDs of the guests that stop in any drain of a simulated run.
func (b blockArgs) guestsToStopInRun(simulation rolling.Proof) (ids []int) {
	for _, step := range simulation.Steps() {
		mayReboot := step.Reboot != rolling.No
		ids = append(ids, b.forHost(step.Node).guestsToStop(step.Guests, mayReboot)...)
	}
	return lists.SortedSet(ids)
}

// refuseToStop returns a refusal for each of the given guests that could not start again, unless policy accepts that.
func refuseToStop(ctx context.Context, t module.Target, policy checks.Policy, ids []int) module.Refusals {
	return refuseUnstartable(t, policy, "a guest could not start again", provision.StartRefusals(ctx, t, ids...))
}

// refuseUnstartable takes the result of provision.StartRefusals, and returns the refusals that policy does not accept.
func refuseUnstartable(t module.Target, policy checks.Policy, heading string, found module.Refusals) (refusals module.Refusals) {
	for _, r := range found {
		_, subject, _ := strings.Cut(r.Problem, ":") // a problem's name has the form "check:subject"
		problem := pve.CannotStartProblem(cmp.Or(subject, "unknown"))
		problem.Group = problem.Check
		r.Gate = heading
		refusals = append(refusals, accept.RefuseProblem(t, policy, problem, r)...)
	}
	return refusals
}

// guestsAllowedToStayDown returns the IDs of the guests that a simulated run shuts down even if they cannot start
// again, because the user has accepted the guest's problem.
func guestsAllowedToStayDown(t module.Target, simulation rolling.Proof) (ids []int) {
	policy := accept.PolicyOf(t)
	for _, step := range simulation.Steps() {
		for _, g := range step.Guests {
			// Stopping means any noticeable downtime. A migrating container has one too, but restarts on another node.
			if !g.Stopping() || g.Fate == rolling.Moves {
				continue
			}
			problem := pve.CannotStartProblem(problemSubject(guest.Guest{Kind: g.Kind, ID: g.ID}))
			if policy.WouldAllow(problem) {
				ids = append(ids, g.ID)
			}
		}
	}
	return ids
}

// findUnstartable returns, by guest ID, why some of the given guests could not start again. The simulation uses this
// for its advice and warnings. If the check itself fails, the guest is omitted, and refuseToStop reports the failure.
func (w *world) findUnstartable(ctx context.Context, t module.Target, ids []int) map[int]module.Diagnosis {
	failures := map[int]module.Diagnosis{}
	refusals := provision.StartRefusals(ctx, t, ids...)
	for _, id := range ids {
		g, _ := w.Guest(id)
		name := pve.CannotStartProblem(problemSubject(g)).Name()
		if r, found := lists.Find(refusals, func(r *module.Refusal) bool { return r.Problem == name }); found {
			failures[id] = module.Diagnosis{Saw: r.Saw, Fix: r.Fix}
		}
	}
	return failures
}

// mayStayDown reports whether the run has taken a guest down, and accepts that it does not start again. That never
// applies to an HA guest, whose start is up to the HA manager.
func (f filling) mayStayDown(t module.Target, g guest.Guest) bool {
	entry, _ := f.l.Find(g.SID())
	policy := accept.PolicyOf(t)
	return entry.DownWithNode() && !g.ByHA() &&
		(slices.Contains(f.args.MayStop, strconv.Itoa(g.ID)) || policy.Allows(pve.CannotStartProblem(problemSubject(g))) || policy.Allows(verdict.Problem(g)))
}

// problemSubject returns the form in which a guest appears in a problem's name.
func problemSubject(g guest.Guest) string { return rolling.GuestProblem(g.SID()).Subject }
