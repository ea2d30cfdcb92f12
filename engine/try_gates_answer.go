package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// TryGates lets the user test the site's gates and hooks without a run. This file tests one of them on one host, for one
// item, and changes nothing. The answer has one of four outcomes:
//
//	Pass     The check holds, or the hook has nothing to change.
//	Fail     The check works, and says no.
//	Skipped  Its condition is false, or it needs a real run: it makes a change, or uses the result of another task.
//	Error    It is broken. For example, an expression is invalid, or a command does not exist.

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
