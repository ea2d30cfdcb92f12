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
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// The readiness check plans a hypothetical upgrade (upgradeRewriter) to find obstacles early. This file checks that the
// upgrade would fit into its time. The estimates come from rolling.Proof, the plan's simulation of each node's drain,
// reboot and return to service. A node that can never fit is a refusal. If the nodes fit only one by one, over several
// runs, the result is a warning.

// windowGate must match the gate name that the engine uses when no host fits into the window.
const windowGate = "the window is too short"

// addTimeReview compares the estimates of a plan with the schedule's window and the time limits. sch may be the zero value.
func (a *upgradeRewriter) addTimeReview(
	answer *readiness.Readiness, plan *engine.Plan, sch schedule.Schedule, policy checks.Policy, now time.Time,
) {
	for _, planned := range plan.Blocks {
		block := a.blocks[planned.Name]
		if block == nil || planned.Showing == nil {
			continue
		}
		proof, _ := planned.Showing.Data.(rolling.Proof)
		available := availableTime(sch, block, now)
		tooSlow := refuseSlowNodes(available, planned)
		*answer = answer.With(slices.Concat(tooSlow, exceededLimits(proof, block, policy))...)
		total := rolling.Duration(proof.Seconds) + planned.TrialTime + planned.Soak*time.Duration(max(planned.Rounds-1, 0))
		if len(tooSlow) == 0 && total > available {
			answer.Warnings = append(answer.Warnings, readiness.Warning{
				Saw: fmt.Sprintf("all nodes together need about %s, and a run has %s, so some nodes would wait for a later run",
					roughSpan(total), roughSpan(available)),
				Fix: "to upgrade all nodes in one run, set a longer window",
			})
		}
	}
}

func roughSpan(d time.Duration) string { return humanize.Span(d.Round(time.Minute)) }

// availableTime is the most time that one of the next runs has for a block. The block's own hours may exclude some days.
func availableTime(sch schedule.Schedule, block *engine.Rolling, now time.Time) (longest time.Duration) {
	const (
		unlimited = 365 * 24 * time.Hour
		runs      = 7 * 24 // a week, even of an hourly schedule
	)
	limit := cmp.Or(block.StopAfter, unlimited)
	window := cmp.Or(sch.Window, unlimited)
	if block.Hours == nil || sch.Name == "" {
		return min(limit, window)
	}
	due := sch.Next(now)
	for i := 0; i < runs && !due.IsZero(); i++ {
		start := due
		if open, opens := block.Hours.At(due); !open {
			start = opens
		}
		_, closes := block.Hours.At(start)
		longest = max(longest, min(limit, closes.Sub(start), window-start.Sub(due)))
		due = sch.Next(due)
	}
	return longest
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

// exceededLimits are the migrations, drains and returns to service whose estimates exceed their time limits.
func exceededLimits(proof rolling.Proof, block *engine.Rolling, policy checks.Policy) (refused module.Refusals) {
	const gate = "time limit"
	for _, f := range proof.Overlong {
		refused = append(refused, &module.Refusal{Host: f.Node, Gate: gate, Problem: f.Name, Saw: f.Saw, Fix: f.Remedy})
	}
	limits := map[string]time.Duration{} // by phase, which has the name of its module
	for _, t := range (&engine.Runbook{Steps: block.Steps}).Tasks() {
		if name := t.Module.Spec().Name; name == "drain" || name == "release" {
			limits[name] = t.Timeout
		}
	}
	steps := lists.Map(proof.Rounds, func(r rolling.Round) []rolling.Step { return r.Steps })
	for _, step := range slices.Concat(steps...) {
		for _, phase := range step.Phases {
			takes, limit := rolling.Duration(phase.Seconds), limits[phase.Name]
			problem := checks.Problem{Check: "time_limit", Node: step.Node, Subject: phase.Name}
			if limit == 0 || takes <= limit || policy.Allows(problem) {
				continue
			}
			refused = append(refused, &module.Refusal{
				Host: step.Node, Gate: gate, Problem: problem.Name(),
				Saw: fmt.Sprintf("the %s of %s takes about %s, but its time limit is %s", phase.Name, step.Node, roughSpan(takes), humanize.Span(limit)),
				Fix: fmt.Sprintf("increase %s_within (timeout in a %[1]s task)", phase.Name),
			})
		}
	}
	return refused
}
