package lua

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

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
		begun, err := s.outside(func(ctx context.Context) ([]Value, error) {
			if outer != nil {
				ctx = outer.In(ctx)
			}
			result, over, err := env.Steps.Begin(ctx, name)
			return []Value{result, over}, err
		})
		awaitTurn()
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
		scope = s.scopeOf(l).BeginStep(s.scopeName(name))
	}
	defer s.enterStep(l, name, scope)()
	returned := false
	defer func() {
		if !returned {
			s.abortScope(scope)
		}
	}()
	results := callForResults(l, f)
	kept, err := s.storeResults(l, scope, results)
	if err != nil {
		l.RaiseError("step: the result of %q cannot be stored in the journal: %s", name, err)
	}
	returned = true
	defer s.keepOrder(l, "end")()
	_, err = s.outside(func(ctx context.Context) (_ []Value, err error) {
		complete := true
		if scope != nil {
			complete, err = scope.EndStep(ctx, kept.exact)
		}
		if err != nil || !complete {
			return nil, err
		}
		return nil, s.environment().Steps.End(ctx, name, kept.plain)
	})
	if err != nil {
		s.raise(l, "step", err)
	}
	return s.restoreResults(l, name, kept)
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

// stepResults are the two forms in which the results of a step are kept.
type stepResults struct {
	// plain is the first result as ordinary JSON, for the readers of events. exact has all results in the lossless encoding
	// of stored.go, or is "" if plain loses nothing.
	plain Value
	exact string
	// findGuest finds the script's own table for a stored guest, or nil. Guests are not copied, so that they work as keys.
	findGuest func(id int, fields any) *lua.LTable
}

func (s *session) storeResults(l *lua.LState, scope *replay.Scope, results []lua.LValue) (kept stepResults, err error) {
	for _, v := range results {
		s.resolvePlaceholdersIn(l, v)
	}
	e := &encoder{s: s}
	if scope != nil {
		e.isSecret = scope.IsSecret
	}
	kept.exact, kept.plain, err = s.encodeResults(e, scope, results)
	tables := make([]*lua.LTable, len(e.ids))
	for t, id := range e.ids {
		tables[id-1] = t
	}
	kept.findGuest = func(id int, _ any) *lua.LTable { return tables[id-1] }
	return kept, err
}

func (s *session) encodeResults(e *encoder, scope *replay.Scope, results []lua.LValue) (exact string, plain Value, err error) {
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
		return "", nil, fmt.Errorf("the result is larger than %s", size(maxText))
	}
	if scope != nil && scope.IsSecret(exact) { // the journal would mask a part of it, such as a number
		return "", nil, errStoredSecret
	}
	if e.hasSharedTable && scope != nil { // plain JSON would repeat such a table, perhaps without an end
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

func (s *session) restoreResults(l *lua.LState, name string, kept stepResults) []lua.LValue {
	if kept.exact == "" {
		v, err := s.lua(l, kept.plain)
		s.must(l, err)
		return []lua.LValue{v}
	}
	var stored storedResults
	if json.Unmarshal([]byte(kept.exact), &stored) != nil {
		s.raise(l, "step", errDamaged)
	}
	d := &decoder{s: s, l: l}
	d.decodeHook = func(object map[string]any, old lua.LValue) (lua.LValue, bool, error) {
		id, _ := object["id"].(float64)
		if object["guest"] == nil {
			return nil, false, nil
		}
		copied := d.table(id)
		d.tables[id] = cmp.Or(kept.findGuest(int(id), object["guest"]), copied)
		_, err := d.decodeTable(copied, object, old) // other results may refer to the tables in it
		return d.tables[id], true, err
	}
	values, err := d.decodeAll(stored.Values)
	if err != nil {
		s.raise(l, "step", fmt.Errorf("the recorded result of %q cannot be used: %w", name, err))
	}
	return values
}
