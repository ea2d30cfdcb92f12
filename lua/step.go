package lua

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// maxStepName bounds the names of steps, in bytes.
const maxStepName = 100

func stepping(env Environment) builtin {
	return func(s *session, l *lua.LState, args []Value) int {
		name, f := args[0].(string), args[1].(*Function).f
		switch {
		case env.Steps == nil:
			l.RaiseError("step: %s", errNoRunbook)
		case strings.TrimSpace(name) == "" || len(name) > maxStepName || strings.ContainsAny(name, "/\n"):
			l.RaiseError("step: argument 1 (name): %q is not a valid name: use up to %d bytes on one line, without a slash", name, maxStepName)
		}
		outer := s.scopeOf(l)
		begun, err := s.outside(func(ctx context.Context) ([]Value, error) {
			if outer != nil {
				ctx = outer.In(ctx)
			}
			result, over, err := env.Steps.Begin(ctx, name)
			return []Value{result, over}, err
		})
		if err != nil {
			s.raise(l, "step", err)
		}
		var results []lua.LValue
		switch over := begun[1].(bool); {
		case over:
			results = s.repeatStep(l, name, f, begun[0])
		case outer != nil && outer.IsRerun():
			s.raiseDiverged(l)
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
	if s.root != nil {
		scope = s.scopeOf(l).BeginStep(s.scopeName(name), s.place(l))
	}
	defer s.enterStep(l, name, scope)()
	returned := false
	defer func() {
		if !returned {
			s.abortScope(scope)
		}
	}()
	results := callForResults(l, f)
	exact, plain, err := s.storeResults(l, scope, results)
	if err != nil {
		l.RaiseError("step: the result of %q cannot be kept in the journal: %s", name, err)
	}
	returned = true
	_, err = s.outside(func(ctx context.Context) (_ []Value, err error) {
		complete := true
		if scope != nil {
			complete, err = scope.EndStep(ctx, exact)
		}
		if err != nil || !complete {
			return nil, err
		}
		return nil, s.environment().Steps.End(ctx, name, plain)
	})
	if err != nil {
		s.raise(l, "step", err)
	}
	return s.restoreResults(l, name, exact, plain)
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

// storeResults gives the two forms in which the results of a step are kept. plain is the first result as ordinary JSON,
// for the readers of events. exact is "" if plain has everything.
func (s *session) storeResults(l *lua.LState, scope *replay.Scope, results []lua.LValue) (exact string, plain Value, err error) {
	for _, v := range results {
		s.revealWithin(l, v)
	}
	e := &encoder{s: s}
	if scope != nil {
		e.isSecret = scope.IsSecret
	}
	values, err := e.encodeAll(results)
	if err != nil {
		return "", nil, err
	}
	if len(values) == 1 && isPlainJSON(values[0]) {
		if plain, err = s.exactValue(results[0]); err == nil && writable(plain) == nil {
			return "", plain, nil
		}
	}
	if exact = (storedResults{Values: values}).text(); len(exact) > maxText {
		return "", nil, fmt.Errorf("it takes more than %s", size(maxText))
	}
	if scope != nil && scope.IsSecret(exact) { // the journal would mask a part of it, such as a number
		return "", nil, errStoredSecret
	}
	if e.shares && scope != nil { // plain JSON would repeat such a table, perhaps without an end
		return exact, nil, nil
	}
	if plain, err = s.exactValue(results[0]); err == nil {
		err = writable(plain)
	}
	if err != nil && scope != nil {
		return exact, nil, s.meter.over
	}
	return exact, plain, err
}

func (s *session) restoreResults(l *lua.LState, name, exact string, plain Value) []lua.LValue {
	if exact == "" {
		v, err := s.lua(l, plain)
		s.must(l, err)
		return []lua.LValue{v}
	}
	var stored storedResults
	if json.Unmarshal([]byte(exact), &stored) != nil {
		s.raise(l, "step", errDamaged)
	}
	values, err := (&decoder{s: s, l: l}).decodeAll(stored.Values)
	if err != nil {
		s.raise(l, "step", fmt.Errorf("the recorded result of %q cannot be used: %w", name, err))
	}
	return values
}

// repeatStep gives the results of a completed step. Its function runs again on the recorded results of its calls, so that
// the variables outside it get the values that it gave them. If that is not possible and it changes any, the script ends.
func (s *session) repeatStep(l *lua.LState, name string, f *lua.LFunction, plain Value) []lua.LValue {
	if s.root == nil {
		return s.restoreResults(l, name, "", plain)
	}
	outer := s.scopeOf(l)
	scope := outer.Rerun(s.scopeName(name))
	leave := s.enterStep(l, name, scope)
	l.Push(f)
	err := catch(l, 0, 0)
	leave()
	s.explained = false
	s.must(l, s.meter.over)
	if err != nil || scope.HasDiverged() {
		if line := s.outerChange(f); line > 0 {
			s.must(l, s.meter.end(fmt.Errorf(cannotReplay, name, line)))
		}
	}
	return s.restoreResults(l, name, scope.Result(), plain)
}

const cannotReplay = "the run cannot be resumed: the completed step %q changes a variable outside itself in line %d, " +
	"and cannot be replayed, because it was edited, has read a secret, or has run on another controller. " +
	"Resume the unchanged script on the controller that began the run, or start a new run"
