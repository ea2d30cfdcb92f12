package lua

import (
	"maps"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// Before a resume, a script is executed in dry runs, which change nothing and show what the script would do. Suppose that the
// script calls host:run("deploy") in a dry run. This file handles two cases:
//
//   - The call is made anew (callInDryRun).
//   - The call gets the result that was recorded in the original run (watchOutputUse).
//
// s.must(l, err) raises err in Lua and does not return, unless err is nil.

// callInDryRun makes a call, pushes its results on the Lua stack, and returns their number. The result of a read, its answer,
// is cached, so that all dry runs get the same one.
func (s *session) callInDryRun(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) int {
	inParallel := s.wide
	dryRunEnded := call.CountUnreplayed(inParallel)
	if dryRunEnded != nil { // The script has passed its last recorded call, or seems to loop forever. Stop it for good.
		s.endScript(l, dryRunEnded)
	}
	if cached := call.KnownAnswer(); cached != "" {
		return s.replayResults(l, name, cached)
	}
	values, err := s.callFunc(l, f, name, args, call)
	s.must(l, s.meter.over) // This error is set if the script was stopped during the call.
	if triedToChange := call.HasBegun(); !triedToChange && callReadsState(name, args) {
		call.SetAnswer(s.encodeAnswer(l, name, args, values, err))
	}
	if err != nil {
		s.raise(l, name, err)
	}
	return len(s.pushAll(l, name, values))
}

// watchOutputUse finds out whether the script reads the output of a recorded change, as in assert(result.stdout == "ready").
// If so, that output may be the reason why the script has failed, and the resume may have to retry the call.
//
// The result is on top of the Lua stack. It is replaced with a placeholder, a table that at first has only the status. When the
// script reads any other field, the placeholder fills in all fields and calls NoteOutputUsed.
func (s *session) watchOutputUse(l *lua.LState, name string, call *replay.Call) {
	_, madeChange := call.Recorded()
	if _, isTable := l.Get(-1).(*lua.LTable); !madeChange || !isTable {
		return
	}
	result, err := s.value(l.Get(-1))
	allFields, isMap := result.(map[string]Value)
	if err != nil || !isMap {
		return
	}
	status := maps.Clone(allFields)
	maps.DeleteFunc(status, func(key string, _ Value) bool { return key != "exit" && key != "changed" })
	watched, err := s.placeholderTable(l, placeholder{function: name, known: status, guessed: allFields, onUse: call.NoteOutputUsed})
	s.must(l, err)
	l.Replace(-1, watched)
}
