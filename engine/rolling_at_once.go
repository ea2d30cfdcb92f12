package engine

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Suppose that a rolling block has max_unavailable = 3, but the planner finds that the cluster tolerates only two hosts out of
// service at once. The user approves a plan that says two. The run must then keep to two, even if the cluster tolerates three
// by the time it starts. This file carries that lower limit from the plan to the run.
//
// A BlockPlan has two fields for it. AtOnce is the number that the user sees, and starts as max_unavailable. Limit is the number
// that is saved and enforced. It stays noLowerLimit as long as max_unavailable itself applies.

const noLowerLimit = 0

// limitTo is called by the planner to lower the limit. It never raises it.
func (b *BlockPlan) limitTo(hosts int) {
	if hosts > noLowerLimit && hosts < b.AtOnce {
		b.AtOnce = hosts
		b.Limit = hosts
	}
}

// countPostponedHosts counts the unfinished hosts outside resume --limit as unavailable. The block is to work on hosts.
func (p *planner) countPostponedHosts(block *Rolling, plan *BlockPlan, hosts []string) {
	if block.OnHostFailure == SkipHost {
		return
	}
	isUnfinished := func(host string) bool {
		h := p.e.earlierTerms().Of(block.Name, host)
		return h.Started && h.Open
	}
	down := lists.Filter(p.e.cfg.Postponed, isUnfinished)
	startsAnother := len(lists.Filter(hosts, isUnfinished)) < len(hosts)
	if startsAnother && len(down) >= plan.AtOnce {
		plan.Refused = module.Refusals{{
			Host: down[0], Gate: "start another host", Saw: "this host is unfinished, and counts towards max_unavailable",
			Fix: "if the host is lost for good, raise max_unavailable in the rolling block. Otherwise finish the host first: pxrun resume " +
				p.e.cfg.RunID + " --limit " + down[0],
		}}
		plan.Error = plan.Refused.Error()
	}
	plan.limitTo(plan.AtOnce - len(down))
}

// limitOf returns the planned limit of the named block, or noLowerLimit.
func limitOf(blocks []BlockPlan, name string) int {
	return lists.First(blocks, func(b BlockPlan) bool { return b.Name == name }).Limit
}

// earlierLimit returns the limit that a block had before the run was resumed, or noLowerLimit. The run records its limit each
// time it starts the work on a host. The new plan must keep that limit, because nobody approves the plan of an automatic resume.
func earlierLimit(savedSettings event.Terms, block string) int {
	startedWithLimit := func(h event.HostTerms) bool { return h.Block == block && h.Attempt.Limit > noLowerLimit }
	host, _ := savedSettings.Find(startedWithLimit)
	return host.Attempt.Limit
}

// rejectHigherLimits refuses the saved plan p as stale if the current plan exceeds one of its limits.
func (p *Plan) rejectHigherLimits(current *Plan) error {
	for _, b := range current.Blocks {
		if saved := limitOf(p.Blocks, b.Name); saved > noLowerLimit && b.AtOnce > saved {
			difference := fmt.Sprintf("%d hosts would be out of service at the same time, but the saved plan showed %d", b.AtOnce, saved)
			return &StaleError{Differences: []string{difference}}
		}
	}
	return nil
}
