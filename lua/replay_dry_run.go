package lua

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// Before a script is resumed, package replay must decide which recorded calls are still valid: somebody may have
// repaired a host since the failure. It finds out with dry runs of the script against the record.
//
// This file handles an API call during a dry run. It obtains the call's current answer: the result that a read returns
// now, or whether a change is still in effect. A probe is a call whose change is intercepted, and HasBegun reports that
// the call tried to make one.

// declarativeCalls make a change only if the state that they declare is not in effect.
var declarativeCalls = []string{"task", "host:write", "guest:set", "guest:start", "guest:shutdown", "guest:snapshot"}

// visitCall registers a call with the dry run. If the dry run needs the current answer, visitCall probes for it without
// making a change.
func (s *session) visitCall(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) {
	stored, changed := call.Recorded()
	needsAnswer := call.Visit(func() replay.Description { return s.describeCall(l, name, args, stored) })
	if !needsAnswer {
		return
	}
	declares := slices.Contains(declarativeCalls, name)
	reads := readSubject(name, args, nil) != ""
	if name == "task" && args[0] == "command" { // a command declares no state, but it may be a read
		declares, reads = false, true
	}
	if name == "cluster:guests" || name == "cluster:guest" {
		// The answer is the present state of the guests that the first attempt selected.
		call.SetOwnAnswer(s.currentGuestsAnswer(l, stored))
		return
	}
	if !declares && (changed || !reads) {
		return // an imperative change cannot be probed
	}
	probe, step := call.Probe(), s.steps[l]
	values, err := s.outside(func(ctx context.Context) ([]Value, error) {
		return f.Call(within(probe.In(ctx), step), args)
	})
	s.must(l, s.meter.over)
	var answer replay.Answer // unknown until it is set
	switch {
	case !declares && !probe.HasBegun():
		answer = s.encodeAnswer(l, name, args, values, err)
	case !declares || err != nil:
		// The read tried to change something, or the state could not be checked. The answer stays unknown.
	case probe.HasBegun(): // the declared state would need a change
		answer.Value = replay.NotInEffect
	default:
		answer.Value = replay.InEffect
	}
	call.SetAnswer(answer)
}

// callInDryRun makes a call that a dry run does not replay. All dry runs get the same answer to a read.
func (s *session) callInDryRun(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) int {
	inParallel := s.wide
	known, err := call.KnownAnswer(inParallel)
	if err != nil { // the dry run has passed the end of the record, or is in a loop
		s.must(l, s.meter.end(err))
	}
	if known != "" {
		return s.replayResults(l, name, known)
	}
	values, err := s.callFunc(l, f, name, args, call)
	s.must(l, s.meter.over)
	if hasOnlyRead := !call.HasBegun() && readSubject(name, args, nil) != ""; hasOnlyRead {
		call.SetAnswer(s.encodeAnswer(l, name, args, values, err))
	}
	if err != nil {
		s.raise(l, name, err)
	}
	return len(s.pushAll(l, name, values))
}

// watchResult replaces the replayed result of a change with a table that notices whether the script reads its output.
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
