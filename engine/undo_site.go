package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/internal/flow"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/inventory"
)

// Most undos are commands that the journal stores in full. An undo can also be code in the site's files: a Lua function
// (undo.Function), or the after hook that matches a before hook (undo.AfterHook). The journal then stores only an
// undo.Origin. runSiteUndo finds that task in the runbook again, evaluates its arguments, and runs the code, possibly
// long after the original run has ended.
//
// An after hook gets a run (s.r) that exists only for this purpose. There are two kinds:
//
//   - a block inside one task, which calls one module (runAfterHook);
//   - a hook of a rolling block, which is a list of tasks (runMatchingAfterHook).

// siteUndo runs one undo whose code is in the site, in a run that serves only this undo.
type siteUndo struct{ r *run }

// runSiteUndo runs the pending undo p. during is the current run, or nil. p may come from the journal's copy on the cluster's
// nodes, which can be forged or outdated, so its task and host are first checked against the site.
func (e *Engine) runSiteUndo(ctx context.Context, during *run, p event.Pending) error {
	o := *p.Undo.Origin
	if o.Host != p.Undo.Host { // Package records checks only p.Undo.Host when it reads a journal from the nodes.
		return fmt.Errorf("the undo's record refers to both %s and %s", p.Undo.Host, o.Host)
	}
	// A journal that only this machine has written cannot have been forged by a node.
	o.Trusted = o.Trusted || (e.cfg.RecordedHere != nil && e.cfg.RecordedHere(p.Run))
	r, err := e.newUndoRun(ctx, during, p)
	if err != nil {
		return err
	}
	n := r.b.taskOfUndo(p)
	if n == nil {
		return fmt.Errorf("the site has no task %s any more", o.Task)
	}
	hosts, _, _ := e.hostsOf(r.b, n, Scope{Results: r.results.view()}) // nil if they depend on results
	if r.b.host(o.Host) == nil || (hosts != nil && !slices.Contains(hosts, o.Host)) {
		return fmt.Errorf("%s is not a host of task %s", o.Host, o.Task)
	}
	e.dropAllCachedReads()
	return siteUndo{r}.runCode(ctx, n, o, p.Run)
}

// runCode runs the function or hook that task n has registered in the run runID.
func (s siteUndo) runCode(ctx context.Context, n *node, o undo.Origin, runID string) error {
	switch o.Kind {
	case undo.Function:
		// Values that may be secret are stored with that run's outputs. The function gets them through the context.
		var inputs undo.Inputs
		if load := s.r.e.cfg.OutputsOfRun; load != nil {
			inputs.LoadText = func(name string) string { return string(load(runID, undoTextPrefix+name)) }
		}
		return s.callFunction(inputs.In(ctx), n, o)
	case undo.AfterHook:
		if isInsideTask := o.Hook != ""; isInsideTask {
			return s.runAfterHook(sitegate.WithGuests(ctx, o.Record), n, o)
		}
		return s.runMatchingAfterHook(ctx, n, o.Host) // n is one of the tasks that make up a rolling block's before hook.
	default:
		return fmt.Errorf("only a newer pxrun can run an undo of the kind %q", o.Kind)
	}
}

// newUndoRun creates a run that executes one undo. It has its own stopper, because undos also run after an interrupt.
func (e *Engine) newUndoRun(ctx context.Context, during *run, p event.Pending) (*run, error) {
	fresh := &state{undoLog: newUndoLog(nil), owed: map[event.Owed]bool{}}
	// If the current run has the task, use its runbook and results.
	if during != nil && during.b.taskOfUndo(p) != nil {
		r := e.newRun(during.b, newStopper(), fresh)
		r.results.byName = during.results.all()
		r.servesUndo = true
		return r, nil
	}
	loadRunbookOfUndo := e.cfg.Declaring
	if loadRunbookOfUndo == nil {
		return nil, errors.New("this run cannot read the runbook that registered the undo")
	}
	rb, err := loadRunbookOfUndo(ctx, p)
	if err != nil {
		return nil, err
	}
	b, problems := e.readBook(rb)
	if problems.HasErrors() {
		return nil, problems
	}
	r := e.newRun(b, newStopper(), fresh)
	r.servesUndo = true
	return r, nil
}

// undoFunctionRunner is implemented by the arguments of a script module. PayUndo runs the function that the origin names.
type undoFunctionRunner interface {
	PayUndo(ctx context.Context, t module.Target, o undo.Origin) error
}

// callFunction runs a Lua function from the script of task n, or from the script of its before or after hook.
func (s siteUndo) callFunction(ctx context.Context, n *node, o undo.Origin) error {
	var hook *Hook // nil for the task's own script
	withTimeout := n.timeout
	if o.Hook != "" {
		hook = map[module.Hook]*Hook{module.Before: n.task.Before, module.After: n.task.After}[module.Hook(o.Hook)]
		if hook == nil {
			return fmt.Errorf("task %s has no %s hook any more", o.Task, o.Hook)
		}
		withTimeout = hook.within
	}
	act, args, err := s.evaluateOrigin(ctx, n, hook, o)
	if err != nil {
		return err
	}
	runner, ok := args.(undoFunctionRunner)
	if !ok {
		return fmt.Errorf("task %s no longer runs a script", o.Task)
	}
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	// guard turns a panic into an error, and conceal hides the error text of a sensitive task.
	return cause(ctx, guard(n.spec.Name, func() error { return n.conceal(runner.PayUndo(ctx, act, o)) }))
}

// evaluateOrigin evaluates the arguments of the task or hook that registered an undo, and makes the target to act on.
// The task's condition is not evaluated: it held when the undo was registered.
func (s siteUndo) evaluateOrigin(ctx context.Context, n *node, h *Hook, o undo.Origin) (*target, any, error) {
	r := s.r
	subject := o.Host
	if hosts, _, _ := r.e.hostsOf(r.b, n, Scope{}); n.isClusterWide() && len(hosts) > 0 {
		subject = hosts[0] // A cluster-wide task is evaluated for its first host.
	}
	r.gatherFacts(ctx, n, subject, nil)
	var item *Item
	if n.task.Items != nil {
		items, _, _ := r.e.itemsOf(r.b, n, subject, r.results.view())
		i := slices.IndexFunc(items, func(item *Item) bool { return item.Key == o.Item })
		if i < 0 {
			return nil, nil, fmt.Errorf("task %s has no item %q now", o.Task, o.Item)
		}
		item = items[i]
		r.gatherFacts(ctx, n, subject, item)
	}
	evaluate := n.task.Args
	if h != nil {
		evaluate = h.Args
	}
	args, unknown, problems := evaluate(r.e.scope(r.b, n, r.b.host(subject), item, r.results.view()))
	switch {
	case problems.HasErrors():
		return nil, nil, problems
	case unknown != nil:
		return nil, nil, fmt.Errorf("task %s %s: resume the run instead", o.Task, unknown.Reason)
	}
	on := []inventory.Host{*r.b.host(n.actingHost(o.Host))}
	writable := r.newTarget(n, on)
	writable.acts = true
	return writable, args, nil
}

// actingHost returns the host on which the task acts for the host subject: its delegate, or else subject itself.
func (n *node) actingHost(subject string) string {
	if !n.isClusterWide() {
		return n.machineOf(subject)
	}
	return subject
}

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
	changes, err := t.hookChanges(ctx, hookCall, after, t.hosts, module.After)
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
