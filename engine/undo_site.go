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
	"github.com/pxrun/pxrun/inventory"
)

// Most undos are commands that the journal stores in full. An undo can also be code in the site's files: a Lua function
// (undo.Function), or the after hook that matches a before hook (undo.AfterHook). The journal then stores only an
// undo.Origin. runSiteUndo finds that task (node) in the runbook again, evaluates its arguments, and runs the code, possibly
// long after the original run has ended.

// undoFunctionRunner is implemented by the arguments of a module whose script can register a function as its undo.
type undoFunctionRunner interface {
	PayUndo(ctx context.Context, t module.Target, o undo.Origin) error
}

// siteUndo runs one undo whose code is in the site, in a run that serves only this undo.
type siteUndo struct{ r *run }

// runSiteUndo runs an undo whose code is in the site's files: a script's function or an after hook. The undo's record
// only names the task that registered it. during is the current run, or nil.
func (e *Engine) runSiteUndo(ctx context.Context, during *run, p event.Pending) error {
	o := *p.Undo.Origin
	if o.Host != p.Undo.Host { // only p.Undo.Host was checked against the source of the record
		return fmt.Errorf("the undo's record refers to both %s and %s", p.Undo.Host, o.Host)
	}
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
	e.links.forget(everyHost)
	s := siteUndo{r}
	switch {
	case o.Kind == undo.Function:
		var inputs undo.Inputs
		if load := e.cfg.OutputsOfRun; load != nil {
			inputs.LoadText = func(name string) string { return string(load(p.Run, undoTextPrefix+name)) }
		}
		return s.callFunction(inputs.In(ctx), n, o)
	case o.Kind != undo.AfterHook:
		return fmt.Errorf("only a newer pxrun can run an undo of the kind %q", o.Kind)
	case o.Hook != "": // the after hook of the task itself, not of its rolling block
		return s.runAfterHook(ctx, n, o)
	}
	return s.runMatchingAfterHook(ctx, n, o.Host)
}

// newUndoRun creates a run that executes one undo. It has its own stopper, because undos also run after an interrupt.
func (e *Engine) newUndoRun(ctx context.Context, during *run, p event.Pending) (*run, error) {
	fresh := &state{undoLog: newUndoLog(nil), owed: map[event.Owed]bool{}}
	if during != nil && during.b.taskOfUndo(p) != nil {
		r := e.newRun(during.b, newStopper(), fresh)
		r.results.byName = during.results.all()
		return r, nil
	}
	if e.cfg.Declaring == nil {
		return nil, errors.New("this run cannot read the runbook that registered the undo")
	}
	rb, err := e.cfg.Declaring(ctx, p)
	if err != nil {
		return nil, err
	}
	b, problems := e.readBook(rb)
	if problems.HasErrors() {
		return nil, problems
	}
	return e.newRun(b, newStopper(), fresh), nil
}

// actingHost returns the host on which the task acts for the host subject: its delegate, or else subject itself.
func (n *node) actingHost(subject string) string {
	if !n.whole() {
		return n.machineOf(subject)
	}
	return subject
}

// evaluateOrigin evaluates the arguments of the task or hook that registered an undo, and makes the target to act on.
// The task's condition is not evaluated: it held when the undo was registered.
func (s siteUndo) evaluateOrigin(ctx context.Context, n *node, h *Hook, o undo.Origin) (*target, any, error) {
	r := s.r
	subject := o.Host
	if hosts, _, _ := r.e.hostsOf(r.b, n, Scope{}); n.whole() && len(hosts) > 0 {
		subject = hosts[0]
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
	return &target{e: r.e, b: r.b, n: n, hosts: on, run: r, acts: true}, args, nil
}

func (s siteUndo) callFunction(ctx context.Context, n *node, o undo.Origin) error {
	hook, withTimeout := (*Hook)(nil), n.timeout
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
	return cause(ctx, guard(n.spec.Name, func() error { return n.conceal(runner.PayUndo(ctx, act, o)) }))
}

func (s siteUndo) runAfterHook(ctx context.Context, n *node, o undo.Origin) error {
	after := n.task.After
	if after == nil {
		return fmt.Errorf("task %s has no \"after\" hook any more", o.Task)
	}
	act, args, err := s.evaluateOrigin(ctx, n, after, o)
	if err != nil {
		return err
	}
	act.asked = &call{host: o.Host, item: o.Item, hooks: map[*Hook]any{after: args}}
	changes, err := n.hookChanges(ctx, act, act.asked, after, act.hosts, module.After)
	for _, c := range changes {
		if err == nil {
			err = s.r.change(ctx, n, act, c)
		}
	}
	return s.resolveOwnUndos(ctx, err)
}

// runMatchingAfterHook performs the hook that follows a task, once for all tasks that wait for it on the host.
func (s siteUndo) runMatchingAfterHook(ctx context.Context, beforeTask *node, host string) error {
	tasks := s.r.b.afterHookTasks(beforeTask)
	if len(tasks) == 0 {
		return fmt.Errorf("no hook follows task %s any more", beforeTask.declaredPath())
	}
	key := event.Owed{Step: tasks[0].task.Path, Host: host}
	if _, ran := s.r.e.counterparts.Load(key); ran {
		return nil
	}
	if err := s.performTasks(ctx, tasks, host); err != nil {
		return s.resolveOwnUndos(ctx, err)
	}
	s.r.e.counterparts.Store(key, true)
	return s.resolveOwnUndos(ctx, nil)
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

// resolveOwnUndos resolves the undos that an after hook has registered itself.
func (s siteUndo) resolveOwnUndos(ctx context.Context, err error) error {
	s.r.undos.resolveUndos(ctx, func(undo.Origin, *node) workEnding { return endingOf(err == nil) })
	return errors.Join(err, s.r.blocked())
}

// Forget takes temporary changes off the record without reverting them. Like Undo it takes the lease, and returns what
// is still on record.
func (e *Engine) Forget(ctx context.Context, site *inventory.Site, pending []event.Pending) ([]event.Pending, error) {
	_, release, err := e.Hold(ctx, site, hostsConcerned(pending))
	if err != nil {
		return pending, err
	}
	defer release()
	for i, p := range pending {
		told := e.undoneOf(site, p)
		told.ByChange = true
		if err := e.cfg.Bus.Emit(ctx, p.Step, p.Undo.Host, told); err != nil {
			return pending[i:], err
		}
		e.tell(ctx, p.Step, told.About, event.Note{Text: "forgotten: " + p.Undo.Summary, Result: true})
	}
	return nil, nil
}

// performTasks runs the tasks of a hook as an undo, outside their rolling block. Rescue and always sections within the
// hook still apply.
func (s siteUndo) performTasks(ctx context.Context, tasks []*node, host string) (firstErr error) {
	var failures blockFailures
	var failed *node
	for _, n := range tasks {
		// Judge failures on a copy of the task that has only the blocks inside the hook. The outer blocks are not running.
		inHook := slices.DeleteFunc(slices.Clone(n.place), func(f flow.Frame) bool { return s.r.b.reachesBeyond(f.Block, n.task.Point) })
		hookTask := &node{task: n.task, spec: n.spec, index: n.index, block: n.block, nesting: nesting{place: inHook}}
		stoppedByFailure := failed != nil && !n.cleansUpAfter(failed)
		if failures.decide(hookTask, host) != flow.Runs || stoppedByFailure {
			s.r.results.put(n.task, map[string]HostResult{host: {Status: event.Skipped}})
			continue
		}
		err := s.performTask(ctx, n, host)
		switch {
		case err == nil:
		case hookTask.handlesError(err):
			s.r.e.tell(ctx, n.task.Path, host, event.Warning{Text: fmt.Sprintf("%s: %v", hookTask.handledStatus(), err)})
			if hookTask.handledStatus() == event.Rescued {
				failures.add(blockFailure{n: hookTask, host: host, rescued: true})
			}
		default:
			failures.add(blockFailure{n: hookTask, host: host})
			failed = n
			firstErr = cmp.Or(firstErr, fmt.Errorf("task %s: %w", n.task.Path, err))
		}
	}
	return firstErr
}
