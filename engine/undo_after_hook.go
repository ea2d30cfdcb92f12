package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// If a run fails between a before hook and its after hook, the after hook stays pending as an undo. This file runs it later,
// for example for `pxrun release`, in a run (s.r) that exists only for this purpose. There are two kinds of after hook:
//
//   - a block inside one task, which calls one module (runAfterHook);
//   - a hook of a rolling block, which is a list of tasks (runMatchingAfterHook).

// runAfterHook plans the after block of task n, and makes its changes until one fails. o names the host and the for_each
// item for which the before hook ran.
func (s siteUndo) runAfterHook(ctx context.Context, n *node, o undo.Origin) error {
	after := n.task.After
	if after == nil {
		return fmt.Errorf("task %s has no \"after\" hook any more", o.Task)
	}
	t, args, err := s.evaluateOrigin(ctx, n, after, o)
	if err != nil {
		return err
	}
	hookCall := &call{host: o.Host, item: o.Item, hooks: map[*Hook]any{after: args}}
	t.asked = hookCall
	changes, err := n.hookChanges(ctx, t, hookCall, after, t.hosts, module.After)
	for _, c := range changes {
		if err == nil {
			err = s.r.change(ctx, n, t, c)
		}
	}
	return s.resolveOwnUndos(ctx, err)
}

// runMatchingAfterHook runs the after hook that matches the hook of beforeTask. Each task of a before hook has such an undo,
// but the after hook must run only once for a host.
func (s siteUndo) runMatchingAfterHook(ctx context.Context, beforeTask *node, host string) error {
	tasks := s.r.b.afterHookTasks(beforeTask)
	if len(tasks) == 0 {
		return fmt.Errorf("no hook follows task %s any more", beforeTask.declaredPath())
	}
	finishedHooks := &s.r.e.finishedHooks
	key := taskOnHost{Step: tasks[0].task.Path, Host: host}
	if _, ran := finishedHooks.Load(key); ran {
		return nil
	}
	if err := s.performTasks(ctx, tasks, host); err != nil {
		return s.resolveOwnUndos(ctx, err)
	}
	finishedHooks.Store(key, true)
	return s.resolveOwnUndos(ctx, nil)
}

// performTasks runs the tasks of a hook in order. After a failure, only the rescue and always sections within the hook run.
func (s siteUndo) performTasks(ctx context.Context, tasks []*node, host string) (firstErr error) {
	var failures blockFailures // It decides which sections of a block run.
	var failed *node           // the last task whose failure was not handled
	for _, n := range tasks {
		hookTask := s.withoutOuterBlocks(n)
		stoppedByFailure := failed != nil && !n.cleansUpAfter(failed)
		if failures.decide(hookTask, host) != flow.Runs || stoppedByFailure {
			s.r.results.put(n.task, map[string]HostResult{host: {Status: event.Skipped}})
			continue
		}
		err := s.performTask(ctx, n, host)
		switch {
		case err == nil:
		case hookTask.handlesError(err): // The failure is ignored or rescued.
			s.r.e.tell(ctx, n.task.Path, host, event.Warning{Text: fmt.Sprintf("%s: %v", hookTask.handledStatus(), err)})
			if hookTask.handledStatus() == event.Rescued {
				failures.add(blockFailure{node: hookTask, host: host, rescued: true})
			}
		default:
			failures.add(blockFailure{node: hookTask, host: host})
			failed = n
			firstErr = cmp.Or(firstErr, fmt.Errorf("task %s: %w", n.task.Path, err))
		}
	}
	return firstErr
}

// withoutOuterBlocks copies a task, and keeps only those of its enclosing blocks that lie inside its hook. The blocks
// around the hook are not running, so they cannot rescue a failure.
func (s siteUndo) withoutOuterBlocks(n *node) *node {
	hook := n.task.Point
	inHook := slices.DeleteFunc(slices.Clone(n.handlingBlocks), func(f flow.Frame) bool { return s.r.b.reachesBeyond(f.Block, hook) })
	return &node{task: n.task, spec: n.spec, index: n.index, block: n.block, nesting: nesting{handlingBlocks: inHook}}
}

// performTask performs a task of a rolling block outside that block.
func (s siteUndo) performTask(ctx context.Context, n *node, host string) error {
	hosts, skip, err := s.r.prepare(n)
	if err != nil || skip != "" || !slices.Contains(hosts, host) {
		return err
	}
	o := s.r.perHost(ctx, n, host)
	s.r.results.put(n.task, map[string]HostResult{host: o.result})
	return o.err
}

// resolveOwnUndos is called when an after hook has ended with err, which is nil after a success. The hook may have
// registered undos of its own: those that are no longer needed are dropped, and those that are due are run.
func (s siteUndo) resolveOwnUndos(ctx context.Context, err error) error {
	s.r.undos.resolveUndos(ctx, func(undo.Origin, *node) workEnding { return endingOf(err == nil) })
	return errors.Join(err, s.r.failureOrStop())
}
