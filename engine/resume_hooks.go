package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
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
// The parameter tasks has the tasks of the block: tasks.work is the main work, and tasks.after are the tasks that clean up
// after it.
//
// A completed before hook may have to run again too: it may have silenced alerts for an hour, and the resume comes a day later.

// findUnfinished returns the unfinished tasks of each idle host, which is a host without main work or cleanup.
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

// plansReturnToService reports whether a host is out of service. It plans the return to service, and sees if that has any
// work.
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
	if len(tasks.work) == 0 {
		return nil
	}
	if b.scripted && b.past == nil {
		return e.failedHookTasks(b, tasks, host)
	}
	hostProgress := e.earlierTerms().Of(tasks.work[0].block.Name, host)
	startedButUnfinished := hostProgress.Open
	if !startedButUnfinished {
		return nil
	}
	if firstChange, found := lists.Find(tasks.work, func(n *node) bool { return b.past.hasChanged(n, host) }); found {
		return b.incompleteHooksAndChecksAfter(firstChange, tasks, host, outOfService)
	}
	// This run has not changed the host, but an earlier run may have, whose journal is not at hand. If that run has left the host
	// out of service, assume that its first main task has made a change.
	if leftByOtherRun := hostProgress.Unclosed; leftByOtherRun && outOfService() {
		return b.incompleteHooksAndChecksAfter(tasks.work[0], tasks, host, outOfService)
	}
	return e.failedHookTasks(b, tasks, host)
}

// incompleteHooksAndChecksAfter returns the hooks and checks after the task firstChange that have not completed on the host.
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

// isFailedHookToRetry reports whether task n belongs to a failed hook that must run again on a released host. It need not run
// if the host was rolled back, or if `pxrun release` has run the hook. For example, if the before hook "silence alerts" has
// made a change, the release runs the matching after hook "enable alerts".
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

// NoteRolledBack implements module.Upgrade. A module calls it if another run has rolled back this run's upgrade of a host.
func (t *target) NoteRolledBack(host string) {
	if t.b.past != nil {
		t.b.past.rolledBack.add(host)
	}
}

// hasChanged reports whether task n has changed the host before the resume. In a new run, w is nil.
func (w *pastWork) hasChanged(n *node, host string) bool {
	return w != nil && w.progressOf(n, host).LastChange > 0
}

func (w *pastWork) hasCompleted(n *node, host string) bool {
	if w == nil {
		return false
	}
	recorded := w.progressOf(n, host)
	return recorded.IsDone() && w.isStillValid(n, host, recorded.End)
}

// repeatsOnResume reports whether a task runs again, even if it has completed, whenever a resume starts its host again.
// All hooks do, since their effect may be gone, except for the after hooks that follow the main work.
func (b *book) repeatsOnResume(n *node) bool {
	if !n.isHookTask() {
		return false
	}
	if !n.isInRollingBlock() {
		return true
	}
	tasks, _ := b.partsOf(n.block)
	followsMainWork := len(tasks.work) > 0 && n.index > tasks.work[0].index
	isAfterHook := n.task.Point != nil && strings.HasPrefix(n.task.Point.Name, string(module.After))
	staysCompleted := isAfterHook && followsMainWork
	return !staysCompleted
}
