package engine

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// Hooks often come in pairs: one silences the monitoring before a drain, and another enables it afterwards. A run that fails
// between the two must not forget the second. So requireAfterHook records the after hook as a pending undo, which is dropped
// when that hook has run. There are two kinds of pairs:
//
//  1. A single task has a before and an after script. completeAfterHook drops the undo.
//  2. A rolling block has two HookPoints, each with a list of tasks. recordHookTask drops the undo after the last task.
//
// The Origin of an undo says where it came from. Origin.Hook is module.Before for the first kind, and "" for the second.
// An undo with Origin.Always must run even after a success, so it is never dropped here.

// HookPoint is a point in a rolling block at which the site's hooks run. Points can form pairs of a before hook and an
// after hook. Once the before hook has made a change, the after hook is recorded as a pending undo until it has run.
type HookPoint struct {
	Name string // "before_drain"
	// Counterpart is the matching after hook, which is assumed to revert this hook's changes. It is nil if there is none.
	Counterpart *HookPoint
}

// matchingAfterHook returns the hook that must follow the task's own hook, or nil.
func (n *node) matchingAfterHook() *HookPoint {
	if n.task.Point == nil {
		return nil
	}
	return n.task.Point.Counterpart
}

// afterHookTasks returns the tasks of n's matching after hook.
func (b *book) afterHookTasks(n *node) []*node {
	if n.matchingAfterHook() == nil {
		return nil
	}
	return lists.Filter(b.nodes, func(m *node) bool { return m.task.Point == n.matchingAfterHook() })
}

// requireAfterHook records the after hook that must follow a change, if a before hook is about to make the change.
func (u *undos) requireAfterHook(ctx context.Context, t *target, c module.Change) error {
	n := t.n
	if t.currentCall() == nil { // Only a task can have hooks.
		return nil
	}
	name := path.Base(n.task.Path)
	changesNothing := c.Asks || n.spec.Purpose == module.Check
	isTasksOwnChange := !isFromHook(c)
	var hook module.Undo
	switch {
	case c.Hook == module.Before && n.task.After != nil:
		hook.Summary = fmt.Sprintf("run the after hook of task %q", name)
		hook.State = fmt.Sprintf("the \"before\" hook of task %q has run, but its \"after\" hook has not", name)
	case isTasksOwnChange && n.matchingAfterHook() != nil && c.Undo == nil && !changesNothing:
		// The whole task is part of a rolling block's before hook, and only the after hook reverts its change.
		hook.Summary = fmt.Sprintf("run the hook %s, which follows task %q", n.matchingAfterHook().Name, name)
		hook.State = fmt.Sprintf("task %q of the hook %s has run, but the hook %s has not", name, n.task.Point.Name, n.matchingAfterHook().Name)
	default:
		return nil
	}
	hook.Origin = new(t.completeOrigin(undo.Origin{Kind: undo.AfterHook}, c.Host, c.Hook))
	return u.registerScriptUndo(ctx, n, hook)
}

// completeAfterHook notes that a task's after hook has run on a host. It drops the undos of the before hook, of any run.
func (u *undos) completeAfterHook(ctx context.Context, t *target, host string) error {
	if t.currentCall() == nil {
		return nil
	}
	before := t.completeOrigin(undo.Origin{}, host, module.Before)
	return u.dropWhere(ctx, func(p pendingUndo) bool {
		o := p.Undo.Origin
		return o != nil && !o.Always && o.Host == before.Host && o.Task == before.Task && o.Item == before.Item &&
			o.Hook == before.Hook
	})
}

// recordHookTask notes that a task of a hook is complete on a host. After the last task of an after hook, it drops the
// undos of the matching before hook, of any run.
func (u *undos) recordHookTask(ctx context.Context, n *node, host string) {
	if n.isDeselected() || u.r.cutShort(n.block, host) { // The hook is incomplete if a task was excluded or cancelled.
		return
	}
	u.mu.Lock()
	u.hooked[taskOnHost{Step: n.task.Path, Host: host}] = true // the hook tasks that have run
	u.mu.Unlock()
	// After an error, the journal only lists too many pending undos.
	_ = u.dropWhere(ctx, func(p pendingUndo) bool { return u.isSettledByHook(p, n.task.Point, host) })
}

// isSettledByHook reports whether an undo waits for afterHook on the host, and all tasks of that hook have run there.
func (u *undos) isSettledByHook(p pendingUndo, afterHook *HookPoint, host string) bool {
	origin, beforeTask := p.Undo.Origin, u.r.b.taskOfUndo(p.Pending)
	if beforeTask == nil || origin.Host != host {
		return false
	}
	isOfSingleTask := origin.Hook != ""
	if origin.Always || isOfSingleTask || beforeTask.matchingAfterHook() != afterHook {
		return false
	}
	for _, afterTask := range u.r.b.afterHookTasks(beforeTask) {
		if hasRun := u.hooked[taskOnHost{Step: afterTask.task.Path, Host: host}]; !hasRun {
			return false
		}
	}
	return true
}

// taskOfUndo is the task whose hook or script has left a temporary change; nil if the book has none.
func (b *book) taskOfUndo(p event.Pending) *node {
	if p.Undo.Origin == nil {
		return nil
	}
	for _, n := range b.nodes {
		if n.declaredPath() == p.Undo.Origin.Task {
			return n
		}
	}
	return nil
}

// hasLeftHook reports whether a failure keeps a host from completing the hook that task n belongs to, so that the hook must not
// be recorded as done. An unrescued failure always does. A rescued failure does if it skips n, and the rescuing block is larger
// than the hook: a rescue around the whole drain does not enable the monitoring, whereas one within the hook is part of that
// job.
func (r *run) hasLeftHook(n *node, host string) bool {
	for _, f := range r.failures.failuresIn(n.handlingBlocks.Outermost()) {
		if f.host != host {
			continue
		}
		if !f.rescued {
			return true
		}
		rescuingBlock := f.node.handlingBlocks.Rescuer()
		skipsTask := flow.Failure{Place: f.node.handlingBlocks, Rescuer: rescuingBlock}.Bypasses(n.handlingBlocks)
		if skipsTask && r.b.reachesBeyond(rescuingBlock, n.task.Point) {
			return true
		}
	}
	return false
}

// reachesBeyond reports whether a block has tasks outside a hook.
func (b *book) reachesBeyond(block *flow.Block, hook *HookPoint) bool {
	return slices.ContainsFunc(b.nodes, func(n *node) bool {
		return n.task.Point != hook && slices.ContainsFunc(n.handlingBlocks, func(f flow.Frame) bool { return f.Block == block })
	})
}
