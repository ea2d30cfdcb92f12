package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// This file estimates the remaining time and work for the progress display. No decision depends on the estimates.

// estimate is the time for a block with its soaks; 0 is unknown.
func (b BlockPlan) estimate() time.Duration {
	if b.Impact.Takes == 0 || len(b.Order) == 0 {
		return 0
	}
	batches := cmp.Or(b.Rounds, len(b.Order)) // Without Rounds, the hosts go one at a time.
	soaksBetweenBatches := b.Soak * time.Duration(batches-1)
	work, canaryTests := b.Impact.Takes, b.TrialTime
	return work + soaksBetweenBatches + canaryTests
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

// estimateFromCourse estimates the time for the rest of n's rolling block, and for all later tasks. The course c is the planned
// order of the block's remaining hosts.
func (r *run) estimateFromCourse(n *node, c *module.Course) time.Duration {
	rest := BlockPlan{Order: c.Order, Impact: c.Impact, Rounds: c.Rounds, Soak: n.block.Soak}
	rest.TrialTime = n.block.canaryTestTime(c.Order, c.Trials)
	if rest.estimate() == 0 {
		return 0
	}
	return rest.estimate() + r.estimateOutsideOwnBlock(n)
}

// estimateFromTask is the time for a task and all later work. It is 0 for a task of a rolling block.
func (r *run) estimateFromTask(n *node) time.Duration {
	if n.isInRollingBlock() {
		return 0
	}
	return r.estimateOutsideOwnBlock(n)
}

// estimateOutsideOwnBlock adds up the plan from a task on, without that task's own rolling block. Most tasks have no estimate,
// so the sum is 0 unless the run has a block with one.
func (r *run) estimateOutsideOwnBlock(from *node) (sum time.Duration) {
	blocks := map[string]time.Duration{}
	for _, b := range r.courses { // the approved plans of the rolling blocks
		if b.estimate() > 0 {
			blocks[b.Name] = b.estimate()
		}
	}
	if r.plan == nil || len(blocks) == 0 {
		return 0
	}
	if from.block != nil {
		delete(blocks, from.block.Name)
	}
	first := slices.IndexFunc(r.plan.Tasks, func(t TaskPlan) bool { return t.Step == from.task.Path })
	if first < 0 {
		return 0
	}
	for _, t := range r.plan.Tasks[first:] {
		if t.Block == "" {
			sum += t.estimate()
		}
		sum += blocks[t.Block]
		delete(blocks, t.Block) // A block counts once, at its first task.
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
	r, block := g.r, g.b
	for _, n := range r.b.tasksForEachHost(block) {
		if !n.isHookTask() && n.isSelectedForRun() {
			phases = append(phases, progress.Phase{Step: n.task.Path, Module: n.spec.Name})
		}
	}
	return &phases
}
