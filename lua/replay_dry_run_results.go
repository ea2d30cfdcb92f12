package lua

import (
	"maps"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// Before a resume, a script is executed in dry runs, which change nothing. They show what the script would do, and which
// results it depends on. This file hands the script its results in a dry run: callInDryRun for a call that is made anew, and
// watchResult for a call that is replayed from the record. s.must(l, err) raises a non-nil err in Lua.

// callInDryRun makes a call, pushes its results on the Lua stack, and returns their number. The result of a read, its answer,
// is cached, so that all dry runs get the same one.
func (s *session) callInDryRun(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) int {
	inParallel := s.wide
	cached, err := call.KnownAnswer(inParallel)
	if err != nil { // the dry run has passed the end of the record, or is in a loop
		s.must(l, s.meter.end(err))
	}
	if cached != "" {
		return s.replayResults(l, name, cached)
	}
	values, err := s.callFunc(l, f, name, args, call)
	s.must(l, s.meter.over)
	if triedToChange := call.HasBegun(); !triedToChange && callReadsState(name, args) {
		call.SetAnswer(s.encodeAnswer(l, name, args, values, err))
	}
	if err != nil {
		s.raise(l, name, err)
	}
	return len(s.pushAll(l, name, values))
}

// watchResult tells the dry run whether the script depends on the recorded output of a change. It replaces the result
// on top of the Lua stack with a table that has the same fields, but notices when they are read.
func (s *session) watchResult(l *lua.LState, name string, call *replay.Call) {
	_, changed := call.Recorded()
	if _, isTable := l.Get(-1).(*lua.LTable); !changed || !isTable {
		return
	}
	value, err := s.value(l.Get(-1))
	fields, isMap := value.(map[string]Value)
	if err != nil || !isMap {
		return
	}
	// Reading the status does not count as a use of the output. Reading any other field calls onUse.
	known := maps.Clone(fields)
	maps.DeleteFunc(known, func(key string, _ Value) bool { return key != "exit" && key != "changed" })
	watched, err := s.placeholderTable(l, placeholder{function: name, known: known, guessed: fields, onUse: call.NoteOutputUsed})
	s.must(l, err)
	l.Replace(-1, watched)
}
