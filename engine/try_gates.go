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

// TryGates lets the user test the site's gates and hooks before a run depends on them, and changes nothing. Each gets one answer
// for each host and for_each item:
//
//	Pass     The check holds, or the hook has nothing to change.
//	Fail     The check works, and says no.
//	Skipped  Its condition is false, or it needs a real run: it makes a change, or uses the result of another task.
//	Error    It is broken. For example, an expression is invalid, or a command does not exist.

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
	add := func(one gateOrHook) {
		isSame := func(o gateOrHook) bool {
			return o.Declared == one.Declared && o.InTask == one.InTask && (!o.InTask || o.Name == one.Name)
		}
		if !slices.ContainsFunc(all, isSame) {
			all = append(all, one)
		}
	}
	for _, n := range b.nodes {
		if n.isDeselected() {
			continue
		}
		task := n.task
		// 1. The gates that are attached to the task, and their scripts. Each is tried only where the runbook first has it.
		for _, gateNode := range n.gates {
			gate := gateNode.task
			subject := tryout.Subject{Name: gate.Label, Path: task.Path + "/" + gate.Label, Module: gate.Module.Spec().Name, Declared: gate.Range}
			add(gateOrHook{Subject: subject, node: gateNode, afterChanges: followsChanges})
			for _, h := range gate.hooks() {
				subject := tryout.Subject{Name: h.Name, Path: h.Name, Module: h.Module.Spec().Name, Declared: gate.Range, InTask: true}
				add(gateOrHook{Subject: subject, node: gateNode, hook: h, afterChanges: true})
			}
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
		if err := e.refreshFacts(ctx, b, host); err != nil {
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

// tryItem evaluates the condition and the arguments in the scope s, and then tries the module.
func (e *Engine) tryItem(ctx context.Context, b *book, tested gateOrHook, s Scope) tryout.Answer {
	n := tested.node
	e.gatherOtherFacts(ctx, b, n, s)
	if n.task.When != nil {
		holds, unknown, problems := n.task.When(s)
		if problems.HasErrors() {
			return answerOfInvalidExpression(problems)
		}
		if unknown == nil && !holds {
			return tryout.Answer{Outcome: tryout.Skipped, Reading: "its condition is false"}
		}
		// An unknown condition depends on what earlier tasks do. It may hold in a real run, so the test goes on.
		if unknown != nil {
			tested.afterChanges = true
		}
	}
	m, evaluate, withTimeout := n.task.Module, n.task.Args, n.timeout
	if tested.hook != nil { // Test a block inside the task, rather than the task itself.
		m, evaluate, withTimeout = tested.hook.Module, tested.hook.Args, tested.hook.within
	}
	args, unknown, problems := evaluate(s)
	if answer, known := answerOfEvaluation(unknown != nil, problems); !known {
		return answer
	}
	t := &target{e: e, b: b, n: n, hosts: b.inventory([]string{n.actsOn(b, s.Host.Name).Name})}
	if n.isInRollingBlock() {
		t.block = &module.Block{Name: n.block.Name, Planning: true}
	}
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	answer := tryModule(ctx, t, m, args)
	if answer.Outcome != tryout.Error {
		return answer
	}
	// Some errors only mean that the check says no.
	judged := answerOfError(answer.Err, tested.afterChanges)
	judged.Printed = answer.Printed
	return judged
}

// tryModule tries a module, and turns its error or panic into the outcome Error.
func tryModule(ctx context.Context, t *target, m module.Module, args any) (answer tryout.Answer) {
	err := guard(m.Spec().Name, func() (err error) {
		answer, err = planAndReadForTryout(ctx, t, m, args)
		return err
	})
	if err != nil {
		return tryout.Answer{Outcome: tryout.Error, Err: cause(ctx, err)}
	}
	return answer
}

// planAndReadForTryout plans a module. If there is nothing to change, it also calls Read, which runs a read-only command.
func planAndReadForTryout(ctx context.Context, t *target, m module.Module, args any) (tryout.Answer, error) {
	var answer tryout.Answer // A script module finds this in the context, and fills it in itself.
	changes, err := m.Plan(tryout.With(ctx, &answer), t, args)
	if scriptHasAnswered := answer.Outcome != ""; err != nil || scriptHasAnswered {
		return answer, err
	}
	if len(changes) > 0 {
		return tryout.Answer{Outcome: tryout.Skipped, Reading: "this change is made only in a run: " + changes[0].Summary}, nil
	}
	answer.Outcome = tryout.Pass
	_, err = m.Read(ctx, t, args)
	if exit, ok := errors.AsType[*transport.ExitError](err); ok && !cannotStart(exit) {
		return tryout.Answer{Outcome: tryout.Fail, Reading: err.Error()}, nil // The command says no with its exit status.
	}
	return answer, err
}

// cannotStart reports whether the shell did not find a command or could not execute it.
func cannotStart(exit *transport.ExitError) bool { return exit.Exit == 126 || exit.Exit == 127 }

const needsResult = "the task needs a result that is available only during a run"

func answerOfInvalidExpression(problems diag.List) tryout.Answer {
	return tryout.Answer{Outcome: tryout.Error, Reading: problems.Error(), Err: problems}
}

// answerOfEvaluation checks that an expression has yielded a value. If so, known is true, and the test goes on. Otherwise the
// test ends with the returned answer.
func answerOfEvaluation(unknown bool, problems diag.List) (answer tryout.Answer, known bool) {
	switch {
	case problems.HasErrors():
		return answerOfInvalidExpression(problems), false
	case unknown:
		return tryout.Answer{Outcome: tryout.Skipped, Reading: needsResult}, false
	}
	return answer, true
}

// answerOfError distinguishes a check that fails from a check that is broken. afterChanges means that a real run makes changes
// before the check, so that a command which fails now may succeed then.
func answerOfError(err error, afterChanges bool) tryout.Answer {
	if refused := refusals(err); len(refused) > 0 {
		return tryout.Answer{Outcome: tryout.Fail, Reading: fmt.Sprintf("%s; wanted: %s", cmp.Or(refused[0].Saw, refused[0].Gate), refused[0].Want)}
	}
	if _, exited := errors.AsType[*transport.ExitError](err); exited && afterChanges {
		return tryout.Answer{Outcome: tryout.Fail, Reading: err.Error() + " (the result may differ in a real run, which makes changes before this task)"}
	}
	return tryout.Answer{Outcome: tryout.Error, Reading: transport.Explain(err), Err: err}
}
