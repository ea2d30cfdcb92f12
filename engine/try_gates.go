package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/sourcegraph/conc/iter"
)

// A gate is a safety check that the site adds to a runbook, and a hook is the site's own work at a fixed point, such as
// before a drain. This file lets the user test both before a real run depends on them. It is a set of nested loops: over the
// gates and hooks (TryGates), their hosts (tryOnHosts), and their for_each items (tryItems). tryItem then produces one
// answer: pass, fail, skipped or error. A node is a task.

// gateOrHook is a gate or hook that TryGates tests. hook is set only for a check, before or after block inside task n.
type gateOrHook struct {
	tryout.Subject
	node *node
	hook *Hook
	// afterChanges means that a real run makes changes before it reaches this gate or hook. A command that fails now may
	// succeed then, so it is not reported as broken.
	afterChanges bool
}

// TryGates tests the site's gates and hooks in a runbook once on each of their hosts, even where a run would have no
// work. It changes nothing, and does not wait for a failing gate. own reports whether a task is the site's rather than
// built in, and wanted selects what to test.
func (e *Engine) TryGates(ctx context.Context, rb *Runbook, own func(*Task) bool, wanted func(tryout.Subject) bool) ([]tryout.Result, diag.List) {
	b, problems := e.readBook(rb)
	if problems.HasErrors() {
		return nil, problems
	}
	var results []tryout.Result
	skipped := func(r tryout.Result) bool { return r.Outcome == tryout.Skipped }
	for _, one := range b.gatesAndHooks(own) {
		if ctx.Err() == nil && wanted(one.Subject) {
			one.afterChanges = one.afterChanges || slices.ContainsFunc(results, skipped) // a skipped hook may create what this one reads
			results = append(results, e.tryOnHosts(ctx, b, one)...)
		}
	}
	return results, nil
}

// gatesAndHooks lists the site's gates and hooks in execution order. Each task can contribute three kinds.
func (b *book) gatesAndHooks(own func(*Task) bool) (all []gateOrHook) {
	followsChanges := false
	for _, n := range b.nodes {
		if n.isDeselected() {
			continue
		}
		task := n.task
		// 1. The gates that are attached to the task. They have no node in the book, so each gets one here.
		for _, gate := range task.Gates {
			subject := tryout.Subject{Name: gate.Label, Path: task.Path + "/" + gate.Label, Module: gate.Module.Spec().Name, Declared: gate.Range}
			gateNode := &node{task: gate, spec: gate.Module.Spec(), calls: map[callKey]*call{}}
			all = append(all, gateOrHook{Subject: subject, node: gateNode, afterChanges: followsChanges})
		}
		// 2. The check, before and after blocks inside the task.
		for _, h := range task.hooks() {
			subject := tryout.Subject{Name: h.Name, Path: task.Path + " " + h.Name, Module: h.Module.Spec().Name, Declared: task.Range, InTask: true}
			all = append(all, gateOrHook{Subject: subject, node: n, hook: h, afterChanges: followsChanges || h == task.After})
		}
		// 3. The task itself, if the site has written it as a gate or in a hook.
		isGate := n.spec.Name == "gate" || n.spec.Name == "assert"
		if own(task) && (n.isHookTask() || isGate) {
			subject := tryout.Subject{Name: task.Name, Path: task.Path, Module: n.spec.Name, Declared: task.Range}
			all = append(all, gateOrHook{Subject: subject, node: n, afterChanges: followsChanges})
		}

		// The changes that count are a drain, the site's own tasks, and the work of a rolling block. TryGates accounts for hooks.
		mayChange := n.spec.Purpose != module.Check && (own(task) || n.isInRollingBlock())
		followsChanges = followsChanges || n.drains() || (mayChange && !n.isHookTask())
	}
	return all
}

// tryOnHosts tests on all hosts in parallel, or only on the first if a run would use only one.
func (e *Engine) tryOnHosts(ctx context.Context, b *book, one gateOrHook) []tryout.Result {
	hosts, unknown, problems := e.hostsOf(b, one.node, Scope{})
	if answer, known := answerOfEvaluation(unknown != nil, problems); !known {
		return []tryout.Result{{Subject: one.Subject, Answer: answer}}
	}
	isClusterWide := one.hook == nil && one.node.isClusterWide()
	if len(hosts) > 1 && (isClusterWide || one.node.isRunOnceTask()) {
		hosts = hosts[:1]
	}
	each := iter.Mapper[string, []tryout.Result]{MaxGoroutines: e.cfg.Parallelism}
	return slices.Concat(each.Map(hosts, func(host *string) (results []tryout.Result) {
		for _, answer := range e.tryItems(ctx, b, one, *host) {
			if one.node.task.Sensitive {
				answer.Printed = nil
				answer.Reading = "the output is hidden because the task is sensitive"
			}
			results = append(results, tryout.Result{Subject: one.Subject, Host: *host, Answer: answer})
		}
		return results
	})...)
}

// tryItems gathers the host facts that the expressions use, and tests each item. A task without for_each has one item.
func (e *Engine) tryItems(ctx context.Context, b *book, one gateOrHook, host string) (answers []tryout.Answer) {
	n := one.node
	if n.task.NeedsFacts {
		connection, err := e.links.get(ctx, b.rb.Site, host)
		if err == nil {
			err = e.gather(ctx, connection)
		}
		if err != nil {
			const afterChanges = false // No change of a run would repair the connection.
			return []tryout.Answer{answerOfError(err, afterChanges)}
		}
	}
	e.gatherOtherFacts(ctx, b, n, e.scope(b, n, b.host(host), nil, nil))
	items, unknown, problems := e.itemsOf(b, n, host, nil)
	if answer, known := answerOfEvaluation(unknown != nil, problems); !known {
		return []tryout.Answer{answer}
	}
	for _, item := range items {
		answers = append(answers, e.tryItem(ctx, b, one, e.scope(b, n, b.host(host), item, nil)))
	}
	return answers
}
