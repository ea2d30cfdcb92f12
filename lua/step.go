package lua

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// A script groups its work into steps:
//
//	local id = step("create", function() ... return 101 end)
//
// The journal records the step's beginning, and its end with the results. If the run fails later, a resume does not repeat
// the step's work, and id is 101 again. In a runbook, a step also has a replay.Scope, which records the calls inside it.
// s.root is the scope of the whole script.
//
// Steps may run in the threads of parallel(), each of which has its own lua.LState. s.outside lets the other threads run
// while this one waits for the journal, and s.keepOrder makes them continue in the same order in a resume.

// maxStepName bounds the names of steps, in bytes.
const maxStepName = 100

// stepBuiltin implements Lua's step(name, fn).
func stepBuiltin(env Environment) builtin {
	return func(s *session, l *lua.LState, args []Value) int {
		name, f := args[0].(string), args[1].(*Function).f
		switch {
		case env.Steps == nil:
			l.RaiseError("step: %s", errNoRunbook)
		case strings.TrimSpace(name) == "" || len(name) > maxStepName || strings.ContainsAny(name, "/\n"):
			l.RaiseError("step: argument 1 (name): %q is not a valid name: use up to %d bytes on one line, without a slash", name, maxStepName)
		}
		results := s.runOrReplayStep(l, env, name, f)
		for _, v := range results {
			l.Push(v)
		}
		return len(results)
	}
}

func (s *session) runOrReplayStep(l *lua.LState, env Environment, name string, f *lua.LFunction) []lua.LValue {
	outer := s.scopeOf(l)
	if outer != nil && outer.IsSkipped(s.scopeName(name)) {
		outer.VisitStep(s.scopeName(name), true)
		if s.mayHaveResult(f) {
			s.endScript(l, fmt.Errorf("the step %q cannot be skipped: it returns a value or sets an outer variable", name))
		}
		return nil
	}
	recordedResult, completed := s.recordStepBegin(l, env, outer, name)
	if outer != nil {
		outer.VisitStep(s.scopeName(name), completed)
	}
	switch {
	case completed:
		return s.repeatStep(l, name, f, recordedResult) // replays the step without repeating its work
	case outer != nil && outer.InCompletedStep():
		s.raiseDiverged(l) // the enclosing step was completed without this one
		return nil
	default:
		return s.runStep(l, name, f)
	}
}

func (s *session) mayHaveResult(f *lua.LFunction) bool {
	search := replayedStep{changeSearch: s.newChangeSearch(f)}
	// An instruction begins with its opcode, and a return ends with its number of values plus one.
	returnsValue := func(code uint32) bool { return int(code>>26) == lua.OP_RETURN && code&0x1ff != 1 }
	return f.IsG || slices.ContainsFunc(f.Proto.Code, returnsValue) || search.changeAfterFailedReplay().line > 0
}

// recordStepBegin tells the journal that a step begins. If the step was completed before a resume, it returns its result.
func (s *session) recordStepBegin(l *lua.LState, env Environment, outer *replay.Scope, name string) (result Value, completed bool) {
	awaitTurn := s.keepOrder(l, "step "+name)
	_, err := s.outside(func(ctx context.Context) ([]Value, error) {
		if outer != nil {
			ctx = outer.In(ctx)
		}
		var err error
		result, completed, err = env.Steps.Begin(ctx, name)
		return nil, err
	})
	awaitTurn()
	if err != nil {
		s.raise(l, "step", err)
	}
	return result, completed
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

// scopeName is the name that the journal has for a step of this script.
func (s *session) scopeName(step string) string {
	if s.root.Name() == "" {
		return step
	}
	return s.root.Name() + "/" + step
}

// enterStep sets the current step (s.steps) and scope (s.scopes) of a thread, until the returned function is called.
// s.outerSteps keeps the nesting, so that an undo can name all steps around it.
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
