package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// A rolling block skips a host that has no work left. But if a run stopped between a host's upgrade and its smoke test, the
// test must still run. unfinishedTasks finds such hooks and checks.
//
// The type parts divides the tasks of a rolling block: work is its purpose, such as the upgrade, and after has the tasks
// that return the host to service. Spec.Serves marks the drain and the return to service, and Task.Aside marks the tasks of
// hooks. pastWork is the journal of a resumed run, and is nil in a new run.

// unfinishedTasks lists the hooks and checks that must still run on a host with no other work, because a run stopped
// after changing that host. outOfService reports whether the host still has to be returned to service.
func (e *Engine) unfinishedTasks(b *book, tasks parts, host string, outOfService func() bool) (due []*node) {
	if len(tasks.work) == 0 || b.scripted {
		return nil
	}
	block := tasks.work[0].block
	terms := e.earlierTerms().Of(block.Name, host)
	if !terms.Open { // No run has left its work on this host unfinished.
		return nil
	}
	firstChanged := slices.IndexFunc(tasks.work, func(n *node) bool { return b.past.hasChanged(n, host) })
	if firstChanged < 0 { // only the journal of another run, if any, says how far the host has come
		if !terms.Unclosed || !outOfService() {
			return nil
		}
		firstChanged = 0
	}
	released := b.past.leftOutOfService(tasks, host) && !outOfService()
	for _, n := range b.under(&Parallel{Steps: block.Steps}) {
		if released && !b.past.isFailedHookToRetry(n, host) { // pxrun release or a rollback has ended the work on the host
			continue
		}
		followsChange := n.index > tasks.work[firstChanged].index
		isHookOrCheck := n.task.Aside || n.spec.Purpose == module.Check
		isExcluded := n.left != "" // by --tags, for example
		if !followsChange || !isHookOrCheck || isExcluded {
			continue
		}
		if n.includes(host) && !b.past.hasCompleted(n, host) {
			due = append(due, n)
		}
	}
	return due
}

// repeatsOnResume reports whether a task runs again whenever its host is started again. Checks and hooks that prepare
// something do, since their effect may be gone. A hook that follows the work on the host does not.
func (b *book) repeatsOnResume(n *node) bool {
	if !n.task.Aside || n.block == nil {
		return n.task.Aside
	}
	p, _ := b.partsOf(n.block)
	followsWork := len(p.work) > 0 && n.index > p.work[0].index
	isAfterHook := n.task.Point != nil && strings.HasPrefix(n.task.Point.Name, string(module.After))
	return !followsWork || !isAfterHook
}

// leftOutOfService reports whether the run has taken a host out of service, and has not begun to return it.
func (w *pastWork) leftOutOfService(p parts, host string) bool {
	hasChangedService := func(n *node) bool { return n.spec.Serves && w.hasChanged(n, host) }
	returnsToService := slices.ContainsFunc(p.after, func(n *node) bool { return n.spec.Serves })
	returnHasBegun := slices.ContainsFunc(p.after, hasChangedService)
	if w == nil || !returnsToService || returnHasBegun {
		return false
	}
	return slices.ContainsFunc(w.b.under(&Parallel{Steps: p.work[0].block.Steps}), hasChangedService)
}

// isFailedHookToRetry reports whether a task belongs to a hook that has failed on a host, such as a smoke test, and
// that pxrun release does not run. That command runs only the after hooks whose before hook has made a change.
func (w *pastWork) isFailedHookToRetry(n *node, host string) bool {
	if _, rolledBack := w.rolledBack.Load(host); rolledBack {
		return false
	}
	failedInHook := func(m *node) bool {
		return m.task.Point == n.task.Point && w.progressOf(m, host).Ending == progress.Failed
	}
	changedInBeforeHook := func(m *node) bool { return m.matchingAfterHook() == n.task.Point && w.hasChanged(m, host) }
	return n.task.Point != nil && slices.ContainsFunc(w.b.nodes, failedInHook) && !slices.ContainsFunc(w.b.nodes, changedInBeforeHook)
}

// NoteRolledBack implements rollbacks.Informed.
func (t *target) NoteRolledBack(host string) {
	if t.b.past != nil {
		t.b.past.rolledBack.Store(host, true)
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

// findUnfinished is unfinishedTasks for the idle hosts of a block that is planned.
func (p *planner) findUnfinished(ctx context.Context, block *Rolling, works map[string]*hostWork) map[string][]*node {
	all := map[string][]*node{}
	parts, _ := p.b.partsOf(block)
	for host := range idleOf(works) {
		outOfService := func() bool {
			scratch := p.e.newScratchPlanner(p.b, p.results.view())
			return slices.ContainsFunc(parts.after, func(n *node) bool {
				return n.spec.Serves && slices.ContainsFunc(scratch.planAlone(ctx, n, host, nil), func(h HostPlan) bool { return h.needsCleanUp() })
			})
		}
		if tasks := p.e.unfinishedTasks(p.b, parts, host, outOfService); len(tasks) > 0 {
			all[host] = tasks
		}
	}
	return all
}
