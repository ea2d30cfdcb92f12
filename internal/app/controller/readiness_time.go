package controller

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// The readiness check plans a hypothetical upgrade to find obstacles early. This file checks that the upgrade would fit
// into its time. Suppose that the schedule has a window of two hours:
//
//   - A node that needs three hours would never be upgraded. That is a refusal.
//   - Four nodes that need one hour each would be upgraded over several runs. That is a warning.
//
// A migration, a drain or a return to service that exceeds its own time limit is a refusal too. The estimates come from
// the plan's simulation of the upgrade, a rolling.Proof.

// windowGate must match the gate name that the engine uses when no host fits into the window.
const windowGate = "the window is too short"

const timeLimitGate = "time limit"

// addTimeReview adds those refusals and warnings to the answer, for each rolling block. sch may be the zero value.
func (a *upgradeRewriter) addTimeReview(
	answer *readiness.Readiness, plan *engine.Plan, sch schedule.Schedule, policy checks.Policy, now time.Time,
) {
	for _, planned := range plan.Blocks {
		block := a.blocks[planned.Name] // as the runbook declares it
		if block == nil || planned.Showing == nil {
			continue
		}
		simulation, _ := planned.Showing.Data.(rolling.Proof)
		available := availableTime(sch, block, now)
		slowNodes := refuseSlowNodes(available, planned)
		*answer = answer.With(slices.Concat(slowNodes, refuseSlowMigrations(simulation), refuseSlowPhases(simulation, block, policy))...)
		if needed := timeForAllNodes(simulation, planned); len(slowNodes) == 0 && needed > available {
			answer.Warnings = append(answer.Warnings, readiness.Warning{
				Saw: fmt.Sprintf("all nodes together need about %s, and a run has %s, so some nodes would wait for a later run",
					roughSpan(needed), roughSpan(available)),
				Fix: "to upgrade all nodes in one run, set a longer window",
			})
		}
	}
}

// timeForAllNodes estimates the whole upgrade. A round is a group of nodes that are upgraded together.
func timeForAllNodes(simulation rolling.Proof, planned engine.BlockPlan) time.Duration {
	work := rolling.Duration(simulation.Seconds)
	canaryTest := planned.TrialTime
	soaksBetweenRounds := planned.Soak * time.Duration(max(planned.Rounds-1, 0))
	return work + canaryTest + soaksBetweenRounds
}

// availableTime is the most time that one of the next runs has for a block. Three settings limit it: the block's
// stop_after, the schedule's window, and the hours in which the block may work, which can differ from day to day.
func availableTime(sch schedule.Schedule, block *engine.Rolling, now time.Time) (longest time.Duration) {
	const (
		unlimited = 365 * 24 * time.Hour
		runs      = 7 * 24 // a week, even of an hourly schedule
	)
	stopAfter := cmp.Or(block.StopAfter, unlimited)
	window := cmp.Or(sch.Window, unlimited)
	if block.Hours == nil || sch.Name == "" {
		return min(stopAfter, window)
	}
	due := sch.Next(now)
	for i := 0; i < runs && !due.IsZero(); i++ {
		start, end := nextWorkingPeriod(block.Hours, due)
		restOfWindow := window - start.Sub(due)
		longest = max(longest, min(stopAfter, end.Sub(start), restOfWindow))
		due = sch.Next(due)
	}
	return longest
}

// nextWorkingPeriod returns when the hours let a run work that is due at the given time.
func nextWorkingPeriod(hours *engine.Hours, due time.Time) (start, end time.Time) {
	start = due
	// At says whether the hours are open at a time, and when that changes next.
	if open, nextChange := hours.At(due); !open {
		start = nextChange
	}
	_, end = hours.At(start)
	return start, end
}

// refuseSlowNodes refuses the nodes that no run would start, because each alone needs more than the available time.
func refuseSlowNodes(available time.Duration, planned engine.BlockPlan) (refused module.Refusals) {
	for _, node := range planned.Order {
		if takes := planned.Takes[node]; takes >= available {
			refused = append(refused, &module.Refusal{
				Host: node, Gate: windowGate,
				Saw: fmt.Sprintf("%s alone needs about %s, but a run has only %s", node, roughSpan(takes), roughSpan(available)),
				Fix: "set a longer window in the schedule; the upgrade's arguments window and stop_after also limit the time",
			})
		}
	}
	return refused
}

func refuseSlowMigrations(simulation rolling.Proof) (refused module.Refusals) {
	for _, f := range simulation.Overlong {
		refused = append(refused, &module.Refusal{Host: f.Node, Gate: timeLimitGate, Problem: f.Name, Saw: f.Saw, Fix: f.Remedy})
	}
	return refused
}

// refuseSlowPhases refuses each drain and each return to service ("release") that would exceed the timeout of its task,
// unless the user has accepted that.
func refuseSlowPhases(simulation rolling.Proof, block *engine.Rolling, policy checks.Policy) (refused module.Refusals) {
	timeouts := drainAndReleaseTimeouts(block)
	for _, round := range simulation.Rounds {
		for _, step := range round.Steps {
			for _, phase := range step.Phases {
				takes, limit := rolling.Duration(phase.Seconds), timeouts[phase.Name]
				problem := checks.Problem{Check: "time_limit", Node: step.Node, Subject: phase.Name}
				if limit == 0 || takes <= limit || policy.Allows(problem) {
					continue
				}
				refused = append(refused, &module.Refusal{
					Host: step.Node, Gate: timeLimitGate, Problem: problem.Name(),
					Saw: fmt.Sprintf("the %s of %s takes about %s, but its time limit is %s",
						phase.Name, step.Node, roughSpan(takes), humanize.Span(limit)),
					Fix: fmt.Sprintf("increase %s_within (timeout in a %[1]s task)", phase.Name),
				})
			}
		}
	}
	return refused
}

// drainAndReleaseTimeouts is keyed by the name of the module, which is also the name of its phase in the simulation.
func drainAndReleaseTimeouts(block *engine.Rolling) map[string]time.Duration {
	timeouts := map[string]time.Duration{}
	for _, t := range (&engine.Runbook{Steps: block.Steps}).Tasks() {
		if name := t.Module.Spec().Name; name == "drain" || name == "release" {
			timeouts[name] = t.Timeout
		}
	}
	return timeouts
}

func roughSpan(d time.Duration) string { return humanize.Span(d.Round(time.Minute)) }
