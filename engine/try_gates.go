package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/iter"
)

// A gate is a safety check that the site adds to a runbook, and a hook is the site's own work at a fixed point, such as
// before a drain. This file lets the user test both before a real run depends on them. TryGates goes through the gates and
// hooks, their hosts and their for_each items, and tryModule produces each answer: pass, fail, skipped or error.

// gateOrHook is a gate or hook that TryGates tests. hook is set only for a check, before or after block inside task n.
type gateOrHook struct {
	tryout.Subject
	n    *node
	hook *Hook
	// afterChanges means that a real run makes changes before it reaches this gate or hook.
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

// gatesAndHooks lists the site's gates and hooks in execution order.
func (b *book) gatesAndHooks(own func(*Task) bool) (all []gateOrHook) {
	followsChanges := false
	for _, n := range b.nodes {
		if n.left != "" {
			continue
		}
		task := n.task
		for _, gate := range task.Gates {
			subject := tryout.Subject{Name: gate.Label, Path: task.Path + "/" + gate.Label, Module: gate.Module.Spec().Name, Declared: gate.Range}
			all = append(all, gateOrHook{Subject: subject, n: &node{task: gate, spec: gate.Module.Spec(), calls: map[callKey]*call{}}, afterChanges: followsChanges})
		}
		for _, h := range task.hooks() {
			subject := tryout.Subject{Name: h.Name, Path: task.Path + " " + h.Name, Module: h.Module.Spec().Name, Declared: task.Range, InTask: true}
			all = append(all, gateOrHook{Subject: subject, n: n, hook: h, afterChanges: followsChanges || h == task.After})
		}
		isGate := n.spec.Name == "gate" || n.spec.Name == "assert"
		if own(task) && (task.Aside || isGate) {
			subject := tryout.Subject{Name: task.Name, Path: task.Path, Module: n.spec.Name, Declared: task.Range}
			all = append(all, gateOrHook{Subject: subject, n: n, afterChanges: followsChanges})
		}
		mayChange := n.spec.Purpose != module.Check && (own(task) || n.block != nil)
		followsChanges = followsChanges || n.drains() || (mayChange && !task.Aside)
	}
	return all
}

const needsResult = "the task needs a result that is available only during a run"

func (e *Engine) tryOnHosts(ctx context.Context, b *book, one gateOrHook) []tryout.Result {
	hosts, unknown, problems := e.hostsOf(b, one.n, Scope{})
	if answer, known := answerOfEvaluation(unknown != nil, problems); !known {
		return []tryout.Result{{Subject: one.Subject, Answer: answer}}
	}
	wholeTask := one.hook == nil && one.n.whole()
	if len(hosts) > 1 && (wholeTask || one.n.once()) {
		hosts = hosts[:1]
	}
	each := iter.Mapper[string, []tryout.Result]{MaxGoroutines: e.cfg.Parallelism}
	return slices.Concat(each.Map(hosts, func(host *string) (results []tryout.Result) {
		for _, answer := range e.tryItems(ctx, b, one, *host) {
			if one.n.task.Sensitive {
				answer.Printed = nil
				answer.Reading = "the output is hidden because the task is sensitive"
			}
			results = append(results, tryout.Result{Subject: one.Subject, Host: *host, Answer: answer})
		}
		return results
	})...)
}

// answerOfEvaluation is the answer for an expression that has no value. known is true if it has one.
func answerOfEvaluation(unknown bool, problems diag.List) (answer tryout.Answer, known bool) {
	switch {
	case problems.HasErrors():
		return tryout.Answer{Outcome: tryout.Error, Reading: problems.Error(), Err: problems}, false
	case unknown:
		return tryout.Answer{Outcome: tryout.Skipped, Reading: needsResult}, false
	}
	return answer, true
}

func (e *Engine) tryItems(ctx context.Context, b *book, one gateOrHook, host string) (answers []tryout.Answer) {
	n := one.n
	if n.task.NeedsFacts {
		k, err := e.links.get(ctx, b.rb.Site, host)
		if err == nil {
			err = e.gather(ctx, k)
		}
		if err != nil {
			return []tryout.Answer{answerOfError(err, false)}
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

func (e *Engine) tryItem(ctx context.Context, b *book, one gateOrHook, s Scope) tryout.Answer {
	n := one.n
	e.gatherOtherFacts(ctx, b, n, s)
	// A condition that needs a result may hold in a run, so only one that is false now prevents the try.
	if n.task.When != nil {
		holds, unknown, problems := n.task.When(s)
		if answer, known := answerOfEvaluation(false, problems); !known {
			return answer
		}
		if unknown == nil && !holds {
			return tryout.Answer{Outcome: tryout.Skipped, Reading: "its condition is false"}
		}
		one.afterChanges = one.afterChanges || unknown != nil
	}
	m, evaluate, withTimeout := n.task.Module, n.task.Args, n.timeout
	if one.hook != nil {
		m, evaluate, withTimeout = one.hook.Module, one.hook.Args, one.hook.within
	}
	args, unknown, problems := evaluate(s)
	if answer, known := answerOfEvaluation(unknown != nil, problems); !known {
		return answer
	}
	t := &target{e: e, b: b, n: n, hosts: b.inventory([]string{n.actsOn(b, s.Host.Name).Name})}
	if n.block != nil {
		t.block = &module.Block{Name: n.block.Name, Planning: true}
	}
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	answer := tryModule(ctx, t, m, args)
	if answer.Outcome != tryout.Error {
		return answer
	}
	judged := answerOfError(answer.Err, one.afterChanges)
	judged.Printed = answer.Printed
	return judged
}

// tryModule plans a module, and reads its outputs if it has nothing to change. A script module answers by itself.
func tryModule(ctx context.Context, t *target, m module.Module, args any) (answer tryout.Answer) {
	err := guard(m.Spec().Name, func() error {
		changes, err := m.Plan(tryout.With(ctx, &answer), t, args)
		switch {
		case err != nil || answer.Outcome != "":
			return err
		case len(changes) > 0:
			answer = tryout.Answer{Outcome: tryout.Skipped, Reading: "this change is made only in a run: " + changes[0].Summary}
			return nil
		}
		answer.Outcome = tryout.Pass
		_, err = m.Read(ctx, t, args)
		if exit, ok := errors.AsType[*transport.ExitError](err); ok && !cannotStart(exit) {
			answer = tryout.Answer{Outcome: tryout.Fail, Reading: err.Error()} // a read-only command answers with its status
			return nil
		}
		return err
	})
	if err != nil {
		return tryout.Answer{Outcome: tryout.Error, Err: cause(ctx, err)}
	}
	return answer
}

// cannotStart reports whether the shell did not find a command or could not execute it.
func cannotStart(exit *transport.ExitError) bool { return exit.Exit == 126 || exit.Exit == 127 }

// answerOfError distinguishes a check that fails from a check that is broken. late means that a real run makes changes
// before the check, so that a command which fails now may succeed then.
func answerOfError(err error, late bool) tryout.Answer {
	if refused := refusals(err); len(refused) > 0 {
		return tryout.Answer{Outcome: tryout.Fail, Reading: fmt.Sprintf("%s; wanted: %s", cmp.Or(refused[0].Saw, refused[0].Gate), refused[0].Want)}
	}
	if _, exited := errors.AsType[*transport.ExitError](err); exited && late {
		return tryout.Answer{Outcome: tryout.Fail, Reading: err.Error() + " (the result may differ in a real run, which makes changes before this task)"}
	}
	return tryout.Answer{Outcome: tryout.Error, Reading: transport.Explain(err), Err: err}
}
