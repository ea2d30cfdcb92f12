package lua

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// A script groups its work with step(name, fn), and a resume does not repeat the work of a completed step.
// Environment.Steps records the beginning and the end of each step. In a runbook, a step also has a replay.Scope, which
// records the calls inside it.
//
// Steps may run in the threads of parallel(). session.outside lets the other threads run while this one waits for the
// journal, and keepOrder makes them continue in the same order in a resume.

// maxStepName bounds the names of steps, in bytes.
const maxStepName = 100

// stepBuiltin implements Lua's step(name, fn). It calls fn and stores the results in the journal. If the step was
// completed before a resume, the step is replayed instead.
func stepBuiltin(env Environment) builtin {
	return func(s *session, l *lua.LState, args []Value) int {
		name, f := args[0].(string), args[1].(*Function).f
		switch {
		case env.Steps == nil:
			l.RaiseError("step: %s", errNoRunbook)
		case strings.TrimSpace(name) == "" || len(name) > maxStepName || strings.ContainsAny(name, "/\n"):
			l.RaiseError("step: argument 1 (name): %q is not a valid name: use up to %d bytes on one line, without a slash", name, maxStepName)
		}
		outer := s.scopeOf(l)
		awaitTurn := s.keepOrder(l, "step "+name)
		var recordedResult Value
		var completed bool
		_, err := s.outside(func(ctx context.Context) ([]Value, error) {
			if outer != nil {
				ctx = outer.In(ctx)
			}
			var err error
			recordedResult, completed, err = env.Steps.Begin(ctx, name)
			return nil, err
		})
		awaitTurn()
		if err != nil {
			s.raise(l, "step", err)
		}
		var results []lua.LValue
		switch {
		case completed:
			results = s.repeatStep(l, name, f, recordedResult)
		case outer != nil && outer.InCompletedStep():
			s.raiseDiverged(l) // the enclosing step was completed without this one
		default:
			results = s.runStep(l, name, f)
		}
		for _, v := range results {
			l.Push(v)
		}
		return len(results)
	}
}

// scopeName is the name that the journal has for a step of this script.
func (s *session) scopeName(step string) string {
	if s.root.Name() == "" {
		return step
	}
	return s.root.Name() + "/" + step
}

// enterStep puts a thread into a step, until the returned function is called.
func (s *session) enterStep(l *lua.LState, name string, scope *replay.Scope) (leave func()) {
	outer, outerScope := s.steps[l], s.scopeOf(l)
	if s.steps == nil {
		s.steps = map[*lua.LState]string{}
		s.outerSteps = map[string]string{}
	}
	s.outerSteps[name] = outer
	s.steps[l] = name
	if scope != nil {
		s.scopes[l] = scope
	}
	return func() {
		s.steps[l] = outer
		if scope != nil {
			s.scopes[l] = outerScope
		}
	}
}

// runStep calls the function of a step, and records its results. It returns copies of them, as a resume would.
func (s *session) runStep(l *lua.LState, name string, f *lua.LFunction) []lua.LValue {
	var scope *replay.Scope
	if isRunbook := s.root != nil; isRunbook {
		scope = s.scopeOf(l).BeginStep(s.scopeName(name))
	}
	defer s.enterStep(l, name, scope)()
	returned := false
	defer func() {
		if !returned { // a Lua error is unwinding the stack
			s.abortScope(scope)
		}
	}()
	results := callForResults(l, f)
	encoded, err := s.encodeStepResults(l, scope, results)
	if err != nil {
		l.RaiseError("step: the result of %q cannot be stored in the journal: %s", name, err)
	}
	returned = true
	awaitTurn := s.keepOrder(l, "end")
	defer awaitTurn()
	_, err = s.outside(func(ctx context.Context) ([]Value, error) { return nil, s.recordStepEnd(ctx, name, scope, encoded) })
	if err != nil {
		s.raise(l, "step", err)
	}
	return s.restoreResults(l, name, encoded)
}

// recordStepEnd writes the step's calls and results first, so that a step never counts as completed without them. A
// step in which a task has failed stays incomplete, even if the script caught the error.
func (s *session) recordStepEnd(ctx context.Context, name string, scope *replay.Scope, results stepResults) error {
	if scope != nil {
		if complete, err := scope.EndStep(ctx, results.exact); err != nil || !complete {
			return err
		}
	}
	return s.environment().Steps.End(ctx, name, results.plain)
}

// callForResults calls a function and takes its results off the stack. No result counts as nil.
func callForResults(l *lua.LState, f *lua.LFunction) []lua.LValue {
	top := l.GetTop()
	l.Push(f)
	l.Call(0, lua.MultRet)
	results := []lua.LValue{lua.LNil}
	if l.GetTop() > top {
		results = make([]lua.LValue, l.GetTop()-top)
		for i := range results {
			results[i] = l.Get(top + 1 + i)
		}
	}
	l.SetTop(top)
	return results
}
