package lua

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// A resume runs a script again from its first line. This file handles a step(name, fn) that an earlier attempt has
// completed. The step's replay.Scope has its recorded calls. The step diverges if fn now makes other calls, or needs a
// result that is lost. It follows a retry if the resume has repeated an earlier operation, whose new result may explain
// the difference.

// repeatStep returns the results of a step that was completed before a resume. The step's function runs again, with its
// calls answered from the record, to repeat its assignments to outer variables. If the function has such assignments
// and cannot be replayed, the script fails.
func (s *session) repeatStep(l *lua.LState, name string, f *lua.LFunction, plain Value) []lua.LValue {
	if recordsCalls := s.root != nil; !recordsCalls {
		return s.restoreResults(l, name, stepResults{plain: plain})
	}
	scope := s.scopeOf(l).Rerun(s.scopeName(name))
	recorded := stepResults{plain: plain, exact: scope.Result(), findGuest: s.guestFinder(f)}
	results, replayed := s.replayFunction(l, name, scope, f)
	if !replayed {
		return s.skipOrRedoStep(l, name, f, scope, recorded)
	}
	// The recorded results stay valid, unless a retry explains why the function now returns others.
	now, err := s.storeResults(l, scope, results)
	same := now.exact != "" && now.exact == recorded.exact
	if err == nil && (same || scope.FollowsRetry()) {
		return s.restoreResults(l, name, now)
	}
	s.checkStoredGuests(l, recorded.exact, nil)
	return s.restoreResults(l, name, recorded)
}

// skipOrRedoStep returns the results of a completed step whose replay has failed. It ends the script if the step can
// neither be skipped nor run anew.
func (s *session) skipOrRedoStep(l *lua.LState, name string, f *lua.LFunction, scope *replay.Scope, recorded stepResults) []lua.LValue {
	// If the function assigns an outer variable, the rest of the script would see a wrong value.
	if line := s.findOuterChange(f); line > 0 {
		s.must(l, s.meter.end(fmt.Errorf(cannotReplay, name, line, whyNotReplayed(scope))))
	}
	file, line := s.currentLine(l)
	differs := fmt.Sprintf("%s:%d: the completed step %q now makes different calls", file, line, name)
	switch {
	case scope.Divergence() == replay.Lost:
	// Nothing suggests that the step has changed, so it is skipped without a warning.
	case !scope.FollowsRetry():
		scope.Warn(differs + ". The step keeps its recorded results and does not run again")
	case scope.Reopen(): // succeeds only if no part of the step's work would be repeated
		scope.Warn(differs + ", so it runs again")
		delete(s.random, scope.Name()) // the step draws its random numbers from the start again
		return s.runStep(l, name, f)
	default:
		s.must(l, s.meter.end(fmt.Errorf("the run cannot be resumed: the completed step %q cannot be replayed, because %s", name, otherValues)))
	}
	s.checkStoredGuests(l, recorded.exact, nil)
	return s.restoreResults(l, name, recorded)
}

// replayFunction calls the function of a completed step, and reports whether it came to its end.
func (s *session) replayFunction(l *lua.LState, name string, scope *replay.Scope, f *lua.LFunction) (results []lua.LValue, ok bool) {
	defer s.enterStep(l, name, scope)()
	l.Push(l.NewFunction(func(l *lua.LState) int {
		results = callForResults(l, f)
		return 0
	}))
	err := catch(l, 0, 0)
	s.explained = false     // the error, if any, has been caught
	s.must(l, s.meter.over) // an exceeded limit still ends the script
	awaitTurn := s.keepOrder(l, "end")
	awaitTurn()
	if raised, ok := errors.AsType[*lua.ApiError](err); ok && scope.HasNewAnswer() && !scope.HasDiverged() {
		// The step made the same calls, but a read returned a new value, and a check such as assert rejected it.
		l.Error(raised.Object, 0)
	}
	return results, err == nil && !scope.HasDiverged()
}

const (
	cannotReplay = "the run cannot be resumed: the completed step %q changes a variable outside itself in line %d, " +
		"and cannot be replayed, because %s"
	otherValues = "a retried operation returned different values, so the step now makes different calls. Start a new run"
)

func whyNotReplayed(scope *replay.Scope) string {
	switch {
	case scope.Divergence() == replay.Lost:
		return "the step received a response that contained a secret, or that is not stored on this machine. " +
			"Resume on the machine that started the run, or start a new run"
	case scope.FollowsRetry():
		return otherValues
	}
	return "the step makes different calls with the current arguments, variables and files. " +
		"Resume with the original arguments, variables and files, or start a new run"
}

// guestFinder is stepResults.findGuest for a function that was not replayed. It finds the only guest in the function's
// variables that has the stored fields.
func (s *session) guestFinder(f *lua.LFunction) func(int, any) *lua.LTable {
	var reached map[lua.LValue]bool
	return func(_ int, fields any) (found *lua.LTable) {
		if reached == nil {
			_, reached = s.reachableFrom(f)
		}
		want, _ := json.Marshal(fields) //nolint:errchkjson // it was JSON
		for t, g := range s.guests {
			if !reached[t] {
				continue
			}
			if have, err := json.Marshal(g.Fields()); err != nil || !bytes.Equal(have, want) {
				continue
			}
			if found != nil {
				return nil
			}
			found = t.(*lua.LTable)
		}
		return found
	}
}

// reachableFrom returns the Lua functions that f can reach through upvalues and globals, and the set of all tables and
// functions that the search visited.
func (s *session) reachableFrom(f *lua.LFunction) (all []*lua.LFunction, seen map[lua.LValue]bool) {
	seen = map[lua.LValue]bool{s.state.G.Global: true} // _G would lead to every global, even those that f never reads
	for queue := []lua.LValue{f}; len(queue) > 0; queue = queue[1:] {
		if seen[queue[0]] {
			continue
		}
		switch v := queue[0].(type) {
		case *lua.LTable:
			seen[v] = true
			queue = append(queue, v.Metatable)
			v.ForEach(func(_, item lua.LValue) { queue = append(queue, item) })
		case *lua.LFunction:
			seen[v] = true
			if v.IsG { // implemented in Go
				continue
			}
			all = append(all, v)
			for _, upvalue := range v.Upvalues {
				queue = append(queue, upvalue.Value())
			}
			for _, name := range globalsOf(v.Proto) {
				queue = append(queue, s.state.G.Global.RawGetString(name))
			}
		}
	}
	return all, seen
}

// globalsOf names the global variables that a function, or one inside it, reads.
func globalsOf(p *lua.FunctionProto) (names []string) {
	var uses globalUses
	uses.scanCode(p)
	for _, read := range uses.firstReads {
		names = append(names, read.name)
	}
	return names
}
