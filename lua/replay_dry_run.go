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
// This file handles an API call during a dry run. It obtains the call's present "answer", in one of four ways:
//
//  1. A lookup of guests answers with the present state of the guests that it selected originally.
//  2. A call that declares a state, such as host:write, answers whether that state is still in effect.
//  3. A read, such as host:read, answers with the result that it returns now.
//  4. Any other call, such as a command that has changed something, has no answer.
//
// Cases 2 and 3 make the call as a probe, which intercepts any change. s.must(l, err) raises a non-nil err in Lua, and
// s.meter.over is the error that has ended the script, such as an exceeded limit.

// declarativeCalls make a change only if the state that they declare is not in effect.
var declarativeCalls = []string{"task", "host:write", "guest:set", "guest:start", "guest:shutdown", "guest:snapshot"}

// visitCall registers a call with the dry run, and gives it the call's present answer if it needs one.
func (s *session) visitCall(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) {
	recordedResults, changed := call.Recorded() // changed: the original call made a change
	needsAnswer := call.Visit(func() replay.Description { return s.describeCall(l, name, args, recordedResults) })
	if !needsAnswer {
		return
	}
	if name == "cluster:guests" || name == "cluster:guest" {
		call.SetAdjustedAnswer(s.currentGuestsAnswer(l, recordedResults)) // case 1; the answer leaves out the run's own changes
		return
	}
	isCommand := name == "task" && args[0] == "command" // this task declares no state, but it may be a read
	declares := slices.Contains(declarativeCalls, name) && !isCommand
	reads := callReadsState(name, args) || isCommand
	if !declares && (changed || !reads) {
		return // case 4
	}
	probe := s.runAsProbe(l, f, args, call)
	switch {
	case declares:
		call.SetAnswer(probe.whetherInEffect())
	case probe.triedToChange: // it is no longer a mere read
		call.SetAnswer(unknownProbeAnswer)
	default:
		call.SetAnswer(s.encodeAnswer(l, name, args, probe.values, probe.err))
	}
}

// callReadsState is false for a function that is called only for its effect.
func callReadsState(name string, args []Value) bool { return readSubject(name, args, nil) != "" }

// probedCall is the outcome of a call whose change, if any, was intercepted.
type probedCall struct {
	values        []Value
	err           error
	triedToChange bool
}

var unknownProbeAnswer = replay.Answer{}

func (s *session) runAsProbe(l *lua.LState, f *Func, args []Value, call *replay.Call) probedCall {
	probe, step := call.Probe(), s.steps[l]
	values, err := s.outside(func(ctx context.Context) ([]Value, error) { // other Lua threads may run meanwhile
		return f.Call(within(probe.In(ctx), step), args)
	})
	s.must(l, s.meter.over)
	return probedCall{values: values, err: err, triedToChange: probe.HasBegun()}
}

// whetherInEffect returns the answer of a call that declares a state.
func (p probedCall) whetherInEffect() replay.Answer {
	switch {
	case p.err != nil:
		return unknownProbeAnswer
	case p.triedToChange:
		return replay.Answer{Value: replay.NotInEffect}
	}
	return replay.Answer{Value: replay.InEffect}
}

// callInDryRun makes a call whose result the dry run does not take from the record. Unlike visitCall, it hands the
// results to the script, and returns their number. A read's answer is cached, so that all dry runs get the same one.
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
