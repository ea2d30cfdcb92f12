package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// A rolling block does this on each host:
//
//	before hooks, drain, main work (such as an upgrade), return to service, after hooks and checks
//
// It skips a host that has no main work left. But if a run stopped between a host's upgrade and its smoke test, the test must
// still run. This file finds such tasks. A hook or check is unfinished if:
//
//  1. a run has started the host, and has not finished it;
//  2. the task comes after main work that has changed the host; and
//  3. the task has not completed there.
//
// If the host was released meanwhile (returned to service by `pxrun release` or a rollback), only its failed hooks remain.
//
// The type parts groups the tasks of a block, and parts.work is the main work. book.past is the journal of a
// resumed run. It is nil in a new run, which may still find a host that another run has left unfinished.

// findUnfinished returns, for the plan, the unfinished tasks of each host that has no main work left.
func (p *planner) findUnfinished(ctx context.Context, block *Rolling, works map[string]*hostWork) map[string][]*node {
	byHost := map[string][]*node{}
	tasks, _ := p.b.partsOf(block)
	for host := range idleOf(works) {
		outOfService := func() bool { return p.plansReturnToService(ctx, tasks, host) }
		if unfinished := p.e.unfinishedTasks(p.b, tasks, host, outOfService); len(unfinished) > 0 {
			byHost[host] = unfinished
		}
	}
	return byHost
}

// plansReturnToService finds out whether a host is out of service, from a throwaway plan of the tasks that return it.
func (p *planner) plansReturnToService(ctx context.Context, tasks parts, host string) bool {
	scratch := p.e.newScratchPlanner(p.b, p.results.view())
	hasWork := func(h HostPlan) bool { return h.needsCleanUp() }
	for _, n := range tasks.returnToService() {
		if slices.ContainsFunc(scratch.planAlone(ctx, n, host, nil), hasWork) {
			return true
		}
	}
	return false
}

// returnToService picks the tasks that return a host to service from those that follow the main work.
func (p parts) returnToService() []*node { return lists.Filter(p.after, (*node).drainsOrReturnsHost) }

// unfinishedTasks applies the three conditions to one host. outOfService reads the host, so it is called only if needed.
func (e *Engine) unfinishedTasks(b *book, tasks parts, host string, outOfService func() bool) []*node {
	if len(tasks.work) == 0 || b.scripted {
		return nil
	}
	saved := e.earlierTerms().Of(tasks.work[0].block.Name, host)
	startedButUnfinished := saved.Open
	if !startedButUnfinished {
		return nil
	}
	if firstChange, found := lists.Find(tasks.work, func(n *node) bool { return b.past.hasChanged(n, host) }); found {
		return b.incompleteHooksAndChecksAfter(firstChange, tasks, host, outOfService)
	}
	// This run's journal does not show the work of another run. If that run has left the host out of service, assume that
	// the first main task has changed the host.
	if leftByOtherRun := saved.Unclosed; leftByOtherRun && outOfService() {
		return b.incompleteHooksAndChecksAfter(tasks.work[0], tasks, host, outOfService)
	}
	return nil
}

// incompleteHooksAndChecksAfter applies condition 3 to the tasks that follow firstChange, the first main task that changed the host.
func (b *book) incompleteHooksAndChecksAfter(firstChange *node, tasks parts, host string, outOfService func() bool) (unfinished []*node) {
	// If the run left the host drained, but the host is in service now, somebody has released it.
	released := b.past.journalEndsWithDrainedHost(tasks, host) && !outOfService()
	for _, n := range b.tasksForEachHost(tasks.work[0].block) {
		if released && !b.past.isFailedHookToRetry(n, host) {
			continue
		}
		isHookOrCheck := n.isHookTask() || n.spec.Purpose == module.Check
		isRequired := isHookOrCheck && n.index > firstChange.index && n.isSelectedForRun() && n.includes(host)
		if isRequired && !b.past.hasCompleted(n, host) {
			unfinished = append(unfinished, n)
		}
	}
	return unfinished
}

// journalEndsWithDrainedHost reports whether the journal shows the drain of a host, but not the beginning of its return to service.
func (w *pastWork) journalEndsWithDrainedHost(tasks parts, host string) bool {
	if w == nil {
		return false
	}
	hasBegun := func(n *node) bool { return w.hasChanged(n, host) }
	if returns := tasks.returnToService(); len(returns) == 0 || slices.ContainsFunc(returns, hasBegun) {
		return false
	}
	drainsAndReturns := lists.Filter(w.book.tasksForEachHost(tasks.work[0].block), (*node).drainsOrReturnsHost)
	return slices.ContainsFunc(drainsAndReturns, hasBegun) // No return has begun, so this finds a drain.
}

// isFailedHookToRetry reports whether a task belongs to a hook that has failed, and that a released host still needs. After
// a rollback it needs none. `pxrun release` itself runs each after hook whose matching before hook has made a change.
func (w *pastWork) isFailedHookToRetry(n *node, host string) bool {
	hook := n.task.Point // All tasks of one hook share this pointer.
	if w.rolledBack.has(host) || hook == nil {
		return false
	}
	hasFailed := slices.ContainsFunc(w.book.nodes, func(other *node) bool {
		return other.task.Point == hook && w.progressOf(other, host).Ending == progress.Failed
	})
	wasRunByRelease := slices.ContainsFunc(w.book.nodes, func(before *node) bool {
		return before.matchingAfterHook() == hook && w.hasChanged(before, host)
	})
	return hasFailed && !wasRunByRelease
}

// NoteRolledBack implements rollbacks.Informed. A module calls it if another run has rolled back this run's upgrade of a host.
func (t *target) NoteRolledBack(host string) {
	if t.b.past != nil {
		t.b.past.rolledBack.add(host)
	}
}

func (w *pastWork) hasChanged(n *node, host string) bool {
	return w != nil && w.progressOf(n, host).LastChange > 0
}

func (w *pastWork) hasCompleted(n *node, host string) bool {
	if w == nil {
		return false
	}
	t := w.progressOf(n, host)
	return t.IsDone() && w.isStillValid(n, host, t.End)
}
