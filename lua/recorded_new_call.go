package lua

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// Suppose that a script calls host:run("apt update") for the first time. This file makes the call, and records its outcome
// in the replay.Call, so that a resume can return the same result without running the command again.
//
// f is the called function, and name its full name, here "host:run". s.raise raises an error in Lua and does not return.
// s.must does the same unless its error is nil.

// recordCall makes a call, and records its outcome. It returns the number of results on the Lua stack.
func (s *session) recordCall(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) int {
	scope := s.scopeOf(l) // the part of the record to which the call belongs, such as that of the current step

	// A resumed script gets its guest objects from recorded results, but somebody may have replaced a guest since. verifyGuests
	// then ends the script. If the cluster cannot be read, the check is postponed, because this call may be the one that starts
	// the cluster. A call that acts on a guest cannot do without the check, so it ends the script in that case too.
	actsOnGuest := strings.HasPrefix(name, "guest:")
	s.verifyGuests(l, actsOnGuest)
	if strings.HasPrefix(name, "host:") && name != "host:run" && name != "host:write" {
		if _, host := s.machineOfCall(name, args); scope.Postpones(host) {
			s.endScript(l, fmt.Errorf("%s needs %s, which --limit leaves unfinished", name, host))
		}
	}
	call.Changes = changedSubject(name, args) // what the call may change, such as a host or a guest
	// Another process may have to run the script's undo functions, so the journal needs their current variables.
	if err := s.saveUndoRecords(); err != nil {
		s.raise(l, name, err)
	}

	results, err := s.callFunc(l, f, name, args, call)
	s.must(l, s.meter.over) // The whole script may have been ended meanwhile, for example by a limit.
	if call.Postponed && err == nil {
		return 0
	}
	var luaResults []lua.LValue
	if err == nil {
		// If an earlier attempt began the change, this one may find nothing left to do. The script must still see a
		// change, or it would skip what depends on it, such as a restart.
		if isRealRun := s.preview == nil; isRealRun && call.ChangedBefore() {
			markChanged(f, results)
		}
		luaResults = s.pushAll(l, name, results)
	}

	if scope.IsRecording() { // A plan records nothing.
		outcome := s.outcomeOf(scope, name, args, luaResults, err)
		// A resume compares each read with the present state. Lua's wait() polls, so its reads are expected to change.
		if insideWait := s.waits[l] != 0; !insideWait {
			outcome.ListsGuests = name == "cluster:guests"
			outcome.Read = readSubject(name, args, results)
		}
		// A result without text, such as an exit status, cannot hold a secret, so the journal may have it.
		outcome.Textless = err == nil && strings.HasPrefix(name, "host:") && !slices.ContainsFunc(results, hasText)
		writeErr := call.End(context.WithoutCancel(s.meter.ctx), outcome)
		err = cmp.Or(err, writeErr)
	}
	if err != nil {
		s.raise(l, name, err)
	}
	return len(luaResults)
}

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
