package lua

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// This file makes a call of a script, such as host:run, and hands its outcome to package replay, so that a resume can
// return the same result without making the call again. Errors are raised in Lua, so s.raise does not return.

// recordCall makes a call, and records its outcome. It returns the number of results on the Lua stack.
func (s *session) recordCall(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) int {
	scope := s.scopeOf(l)
	// Before the call can change anything, guests from replayed results must still be the same guests, and the
	// journal must have the current variables of the undos.
	actsOnGuest := strings.HasPrefix(name, "guest:")
	s.verifyGuests(l, actsOnGuest)
	call.Changes = changedSubject(name, args)
	if err := s.saveUndoRecords(l); err != nil {
		s.raise(l, name, err)
	}

	values, err := s.callFunc(l, f, name, args, call)
	s.must(l, s.meter.over)  // raises the error if the whole script was ended meanwhile
	var results []lua.LValue // the values, converted for Lua
	if err == nil {
		// If an earlier attempt began the change, this one may find nothing left to do. The script must still see a
		// change, or it would skip what depends on it, such as a restart.
		if isRealRun := s.preview == nil; isRealRun && call.ChangedBefore() {
			markChanged(f, values)
		}
		results = s.pushAll(l, name, values)
	}

	if scope.IsRecording() { // a plan does not
		outcome := s.outcomeOf(scope, name, args, results, err)
		// A resume may compare a read with the present state, except in wait(), whose reads are expected to change.
		if insideWait := s.waits[l] != 0; !insideWait {
			outcome.ListsGuests = name == "cluster:guests" // a resume keeps working on these guests
			outcome.Read = readSubject(name, args, values)
		}
		// A result without text, such as an exit status, cannot hold a secret, so the journal may have it.
		outcome.Textless = err == nil && strings.HasPrefix(name, "host:") && !slices.ContainsFunc(values, hasText)
		if writeErr := call.End(context.WithoutCancel(s.meter.ctx), outcome); writeErr != nil && err == nil {
			err = writeErr
		}
	}
	if err != nil {
		s.raise(l, name, err)
	}
	return len(results)
}

// markChanged makes the results of a call say that it has changed something.
func markChanged(f *Func, values []Value) {
	if len(values) != 1 || len(f.Returns) != 1 {
		return
	}
	if result, isTable := values[0].(map[string]Value); isTable && f.Name == "task" {
		result["changed"] = true
	}
	if f.Returns[0].Name == "changed" {
		values[0] = true
	}
}

// hasText reports whether a value has a string that is not empty, or anything else that could be confidential.
func hasText(v Value) bool {
	switch v := v.(type) {
	case nil, bool, int, float64:
		return false
	case string:
		return v != ""
	case map[string]Value:
		return slices.ContainsFunc(keysOf(v), func(key string) bool { return hasText(v[key]) })
	}
	return true
}
