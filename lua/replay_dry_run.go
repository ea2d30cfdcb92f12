package lua

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// Suppose that a script has read one file and written another, and has failed later. Somebody may change either file before
// the resume. To find out, the resume first executes the script in a dry run, which changes nothing, and checks the recorded
// calls again. This file makes that check for one call. Its outcome is the call's present "answer":
//
//  1. A lookup of guests answers with the present state of the guests that it selected originally.
//  2. A call that declares a state, such as host:write, answers whether that state is still in effect.
//  3. A read, such as host:read, answers with the result that it returns now.
//  4. Any other call, such as a command that has changed something, has no answer.
//
// Cases 2 and 3 use call.Probe, which is unrelated to a module's probes: the call reads from the host, but any change is intercepted.

// declarativeCalls make a change only if the state that they declare is not in effect.
var declarativeCalls = []string{"task", "host:write", "guest:set", "guest:start", "guest:shutdown", "guest:snapshot"}

// visitCall registers a call with the dry run, and gives it the call's present answer if it needs one.
func (s *session) visitCall(l *lua.LState, f *Func, name string, args []Value, call *replay.Call) {
	recordedResults, changed := call.Recorded()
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
	probe, step := call.Probe(), s.steps[l]
	values, err := s.outside(func(ctx context.Context) ([]Value, error) { // other Lua threads may run meanwhile
		return f.Call(within(probe.In(ctx), step), args)
	})
	s.must(l, s.meter.over) // raises an error in Lua if the script has been ended, for example by a limit
	triedToChange := probe.HasBegun()
	var unknown replay.Answer
	switch {
	case declares && err != nil:
		call.SetAnswer(unknown)
	case declares && triedToChange:
		call.SetAnswer(replay.Answer{Value: replay.NotInEffect})
	case declares:
		call.SetAnswer(replay.Answer{Value: replay.InEffect})
	case triedToChange: // it is no longer a mere read
		call.SetAnswer(unknown)
	default:
		call.SetAnswer(s.encodeAnswer(l, name, args, values, err))
	}
}

// callReadsState is false for a function that is called only for its effect.
func callReadsState(name string, args []Value) bool { return readSubject(name, args, nil) != "" }
