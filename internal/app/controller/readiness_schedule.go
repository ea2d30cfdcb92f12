package controller

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/runbooks"
)

// The readiness check predicts whether the next upgrade could run. Most of its answer comes from a plan of that
// upgrade. This file adds the obstacles that no plan shows: the schedule is paused or never due, nobody would receive
// its request for approval, or a node has an unfinished installation.

// nextRun holds the facts outside the plan that can block the next scheduled upgrade, such as a pause or a
// half-installed node.
type nextRun struct {
	doc    *runbooks.Document
	report health.Report
	board  *schedule.Board // nil if it could not be read
	policy checks.Policy
	now    time.Time
	// onTimer says that this process has the same secrets as a scheduled run. Only then is an unreadable notify URL an obstacle.
	onTimer bool
}

func scheduleNamed(doc *runbooks.Document, name string) schedule.Schedule {
	return lists.First(doc.Schedules, func(s runbooks.Schedule) bool { return s.Name == name }).Schedule
}

// addObstacles adds the obstacles in n to the result of a readiness plan. It does not modify the answer's slices, which a
// Monitor reuses.
func (n nextRun) addObstacles(answer readiness.Readiness) readiness.Readiness {
	answer = n.withHalfInstalled(answer)
	if answer.Schedule == "" {
		return answer
	}
	sch := scheduleNamed(n.doc, answer.Schedule)
	answer.Unchecked = slices.Concat(answer.Unchecked, n.unchecked(sch))
	if due, words := sch.Outlook(n.now); due.IsZero() {
		answer = answer.With(&module.Refusal{Gate: "no upcoming run", Saw: "the schedule " + words, Fix: "correct the schedule's cron or blackouts"})
	} else if pause := n.pauseOf(sch); pause.Covers(due) {
		answer = answer.With(&module.Refusal{
			Gate: "pause", Problem: pauseProblem(sch.Name).Name(),
			Saw: "the schedule is " + pause.Describe(sch), Fix: "pxrun schedule resume " + sch.Name,
		})
	}
	if n.lacksApprover(sch) {
		answer = answer.With(&module.Refusal{
			Gate: "no approver", Saw: "each run needs an approval, but no notify block would receive the request",
			Fix: `name a working notify block in "ask" of the approval block`,
		})
	}
	if n.board == nil && answer.State == readiness.Ready {
		answer.State = readiness.Unknown
		answer.Reason = "the schedule board cannot be read, and no scheduled run starts without it; see pxrun schedule list"
	}
	return answer
}

// refuseWithoutApprover refuses a scheduled run that waits for approval of a node, if nobody would receive that request.
func (a *upgradeRewriter) refuseWithoutApprover(doc *runbooks.Document, plan *engine.Plan) module.Refusals {
	asks := slices.ContainsFunc(plan.Blocks, func(planned engine.BlockPlan) bool {
		block := a.blocks[planned.Name]
		if block == nil {
			return false
		}
		return block.Pause == engine.BeforeHost || (block.Pause == engine.AfterFirst && len(planned.Order) > 1)
	})
	all, _ := notifyTargets(doc, nil) // cannot fail without names
	if !asks || len(notify.Approvers(all, nil)) > 0 {
		return nil
	}
	return module.Refusals{{
		Gate: "no approver", Saw: "the run waits for approval of a node, but no notify block would receive the request",
		Fix: `add "paused" to the events of a notify block`,
	}}
}

func pauseProblem(name string) checks.Problem {
	return checks.Problem{Check: "schedule", Subject: name + ":paused"}
}

func (n nextRun) pauseOf(sch schedule.Schedule) *schedule.Pause {
	if n.board == nil {
		return nil
	}
	return n.board.Entry(sch.Name).Pause
}

// lacksApprover reports whether the schedule needs an approval that no notify block would ask for.
func (n nextRun) lacksApprover(sch schedule.Schedule) bool {
	if sch.Approval == nil {
		return false
	}
	all, _ := notifyTargets(n.doc, nil) // cannot fail without names
	receives := func(t notify.Target) bool { return !n.onTimer || t.Unreadable == "" }
	return !slices.ContainsFunc(notify.Approvers(all, sch.Approval.Ask), receives)
}

// unchecked names what could still stop the scheduled run, but is not covered by the readiness check.
func (n nextRun) unchecked(sch schedule.Schedule) (parts []string) {
	if n.doc.ScriptOf(sch.Runbook) != nil {
		parts = append(parts, "your script")
	}
	if sch.After != nil {
		parts = append(parts, "the after block")
	}
	if sch.Wave != nil {
		parts = append(parts, "the other clusters of the waves")
	}
	if n.board == nil {
		parts = append(parts, "pauses")
	}
	return parts
}

// withHalfInstalled adds an obstacle for each unfinished installation. The next run would try to complete the
// installation, but no read shows whether the packages' scripts will succeed.
func (n nextRun) withHalfInstalled(answer readiness.Readiness) readiness.Readiness {
	for _, node := range n.report.States {
		problem := checks.Problem{Check: "packages", Node: node.Name}
		saw := node.Name + " is " + node.Text()
		switch {
		case node.State != nodestate.HalfInstalled, node.Running: // nothing is unfinished, or a run is working on it
		case n.policy.Allows(problem), slices.Contains(answer.Names(), problem.Name()): // accepted, or already listed
		case node.Run != "": // a stopped run has left the node in this state
			answer = answer.With(&module.Refusal{Host: node.Name, Gate: "packages", Problem: problem.Name(), Saw: saw, Fix: node.Advice()})
		default:
			answer = answer.With(&module.Refusal{
				Host: node.Name, Gate: readiness.GateRepair, Problem: problem.Name(),
				Saw: saw + "; the next upgrade fails unless dpkg can complete the installation",
				Fix: "run dpkg --configure -a on " + node.Name,
			})
		}
	}
	return answer
}
