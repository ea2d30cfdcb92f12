package engine

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/internal/flow"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// Hooks often come in pairs: one silences the monitoring before a drain, and another enables it afterwards. A run that fails
// between the two must not forget the second. So the after hook is recorded as a pending undo when the before hook makes a
// change, and that undo is dropped once the after hook has run.
//
// There are two kinds of pairs, and requireAfterHook records the undo for both:
//
//   - A single task (the type node) can have a before script and an after script. The fields Change.Hook and Origin.Hook are
//     set only for these scripts. completeAfterHook drops their undo.
//   - A rolling block can have hooks such as before_drain, each of which is a list of tasks. A HookPoint names such a hook.
//     recordHookTask drops their undo.

// requireAfterHook is called before a change. If the change belongs to a before hook, it records the after hook as pending.
func (u *undos) requireAfterHook(ctx context.Context, t *target, c module.Change) error {
	if isOutsideTask := t.currentCall() == nil; isOutsideTask {
		return nil
	}
	var pending module.Undo
	switch {
	case c.Hook == module.Before && t.n.task.After != nil:
		pending = t.n.afterScriptAsUndo()
	case t.n.reliesOnAfterHook(c):
		pending = t.n.afterHookAsUndo()
		for _, after := range t.b.afterHookTasks(t.n) { // A script may try the block again after a revert.
			t.e.finishedHooks.Delete(taskOnHost{Step: after.task.Path, Host: t.completeOrigin(undo.Origin{}, c.Host, c.Hook).Host})
		}
	default:
		return nil
	}
	// The origin names the task, host and item, by which the undo is found again.
	pending.Origin = new(t.completeOrigin(undo.Origin{Kind: undo.AfterHook}, c.Host, c.Hook))
	return u.registerScriptUndo(ctx, t.n, pending)
}

func (n *node) afterScriptAsUndo() module.Undo {
	name := path.Base(n.task.Path)
	return module.Undo{
		Summary: fmt.Sprintf("run the after hook of task %q", name),
		State:   fmt.Sprintf("the \"before\" hook of task %q has run, but its \"after\" hook has not", name),
	}
}

// completeAfterHook is called when a task's after script has run on a host. It drops the undos of the before script, even those
// that an earlier run has left. An undo that is marked Always stays, because it must also run after a success.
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

// HookPoint is a point in a rolling block at which the site's own tasks run. Each of these tasks has it as Task.Point.
type HookPoint struct {
	Name string // "before_drain"
	// Counterpart is the matching after hook, which is assumed to revert this hook's changes. It is nil if there is none.
	Counterpart *HookPoint
	// FollowsReturn marks the hook after a host's return to service. It also runs when a revert has returned the host.
	FollowsReturn bool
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

// reliesOnAfterHook reports whether n is a task of a before hook, and only the matching after hook reverts the change.
func (n *node) reliesOnAfterHook(c module.Change) bool {
	isTasksOwnChange := !isFromHook(c) // as opposed to a change by the task's before or after script
	changesNothing := c.Asks || n.spec.Purpose == module.Check
	return isTasksOwnChange && n.matchingAfterHook() != nil && c.Undo == nil && !changesNothing
}

func (n *node) afterHookAsUndo() module.Undo {
	name, before, after := path.Base(n.task.Path), n.task.Point.Name, n.matchingAfterHook().Name
	return module.Undo{
		Summary: fmt.Sprintf("run the hook %s, which follows task %q", after, name),
		State:   fmt.Sprintf("task %q of the hook %s has run, but the hook %s has not", name, before, after),
	}
}

// recordHookTask notes that a task of a rolling block's hook is complete on a host. After the last task of an after hook, it
// drops the undos of the matching before hook, even those that an earlier run has left.
func (u *undos) recordHookTask(ctx context.Context, n *node, host string) {
	if n.isDeselected() || u.r.cutShort(n.block, host) { // The hook is incomplete if a task was excluded or cancelled.
		return
	}
	u.mu.Lock()
	u.hooked[taskOnHost{Step: n.task.Path, Host: host}] = true // the hook tasks that have run
	u.mu.Unlock()
	// An error can be ignored: at worst, the journal still lists an undo as pending that is no longer needed.
	_ = u.dropWhere(ctx, func(p pendingUndo) bool { return u.isSettledByHook(p, n.task.Point, host) })
}

// isSettledByHook reports whether an undo waits for afterHook on the host, and all tasks of that hook have run there.
func (u *undos) isSettledByHook(p pendingUndo, afterHook *HookPoint, host string) bool {
	origin, beforeTask := p.Undo.Origin, u.r.b.taskOfUndo(p.Pending)
	if beforeTask == nil || origin.Host != host {
		return false
	}
	isOfTaskScript := origin.Hook != "" // It is "before" or "after" for the scripts of a single task.
	if origin.Always || isOfTaskScript || beforeTask.matchingAfterHook() != afterHook {
		return false
	}
	for _, afterTask := range u.r.b.afterHookTasks(beforeTask) {
		if hasRun := u.hooked[taskOnHost{Step: afterTask.task.Path, Host: host}]; !hasRun {
			return false
		}
	}
	return true
}

// taskOfUndo returns the task that has registered an undo, or nil if this runbook has no such task.
func (b *book) taskOfUndo(p event.Pending) *node {
	if p.Undo.Origin == nil {
		return nil
	}
	for _, task := range b.nodes {
		for _, n := range append([]*node{task}, task.gates...) {
			if n.declaredPath() == p.Undo.Origin.Task {
				return n
			}
		}
	}
	return nil
}

// hasLeftHook reports whether a failure has kept a host from completing the hook that contains task n. The run then does not
// call recordHookTask, so the undo stays pending.
//
// A task's handlingBlocks are the blocks around it that work like try and catch. A failure in them has one of three effects:
//
//   - No block rescues it: the hook is incomplete.
//   - A block inside the hook rescues it: the hook has dealt with its own failure, and counts as complete.
//   - A larger block rescues it, such as one around the whole drain: the hook is incomplete if the host skips n as a result.
func (r *run) hasLeftHook(n *node, host string) bool {
	for _, f := range r.failures.failuresIn(n.handlingBlocks.Outermost()) {
		if f.host != host {
			continue
		}
		if !f.rescued {
			return true
		}
		rescuingBlock := f.node.handlingBlocks.Rescuer()
		rescued := flow.Failure{Place: f.node.handlingBlocks, Rescuer: rescuingBlock}
		skipsTask := rescued.Bypasses(n.handlingBlocks)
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
