package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
)

// The progress display shows how long a run will still take. If a rolling block has two hosts left, for example, that is the
// time for both hosts, their soaks, and all steps after the block. No decision depends on these estimates.
//
// Throughout, 0 means unknown, and the type node is a task.

func (b BlockPlan) estimate() time.Duration {
	if b.Impact.Takes == 0 || len(b.Order) == 0 {
		return 0
	}
	batches := cmp.Or(b.Rounds, len(b.Order)) // Without Rounds, the hosts go one at a time.
	soaksBetweenBatches := b.Soak * time.Duration(batches-1)
	work, canaryTests := b.Impact.Takes, b.TrialTime
	return work + soaksBetweenBatches + b.LastSoak + canaryTests
}

// estimate is the time for the task's slowest host.
func (t TaskPlan) estimate() (longest time.Duration) {
	byHost := map[string]time.Duration{}
	for _, h := range t.Hosts {
		for _, c := range h.Changes {
			byHost[h.Host] += c.Impact.Takes
		}
		longest = max(longest, byHost[h.Host])
	}
	return longest
}

// estimateFromCourse returns the run's remaining time while task n is in a rolling block. c is the plan for the hosts that
// the block has left.
func (r *run) estimateFromCourse(n *node, c *module.Course) time.Duration {
	rest := BlockPlan{Order: c.Order, Impact: c.Impact, Rounds: c.Rounds, Soak: n.block.Soak}
	rest.LastSoak = r.b.lastSoak(n.block, r.watchOf(n.block))
	rest.TrialTime = n.block.canaryTestTime(c.Order, c.Trials)
	if rest.estimate() == 0 {
		return 0
	}
	return rest.estimate() + r.estimateOutsideOwnBlock(n)
}

// estimateFromTask returns the run's remaining time at the start of a task that is not in a rolling block.
func (r *run) estimateFromTask(n *node) time.Duration {
	if n.isInRollingBlock() {
		return 0
	}
	return r.estimateOutsideOwnBlock(n)
}

// estimateOutsideOwnBlock adds up the tasks and rolling blocks from a task on, except for that task's own block.
func (r *run) estimateOutsideOwnBlock(from *node) (sum time.Duration) {
	uncountedBlocks := map[string]time.Duration{}
	for _, approvedBlock := range r.courses {
		if takes := approvedBlock.estimate(); takes > 0 {
			uncountedBlocks[approvedBlock.Name] = takes
		}
	}
	if r.plan == nil || len(uncountedBlocks) == 0 {
		return 0 // Most single tasks have no estimate, so their sum alone says little.
	}
	if from.block != nil {
		delete(uncountedBlocks, from.block.Name)
	}
	first := slices.IndexFunc(r.plan.Tasks, func(t TaskPlan) bool { return t.Step == from.task.Path })
	if first < 0 {
		return 0
	}
	for _, t := range r.plan.Tasks[first:] {
		if t.Block == "" {
			sum += t.estimate()
		}
		sum += uncountedBlocks[t.Block] // The first task of a block adds the time of the whole block.
		delete(uncountedBlocks, t.Block)
	}
	return sum
}

// phases lists the tasks that the progress display shows for each host of a block. Only the event of the first host carries the
// list (event.NodeStarted.Phases), and the others have nil.
func (g *rolling) phases() *[]progress.Phase {
	if hostsStarted := g.count; hostsStarted > 1 {
		return nil
	}
	phases := []progress.Phase{}
	runbook, block := g.r.b, g.b
	for _, n := range runbook.tasksForEachHost(block) {
		if !n.isHookTask() && n.isSelectedForRun() {
			phases = append(phases, progress.Phase{Step: n.task.Path, Module: n.spec.Name})
		}
	}
	return &phases
}
