package lua

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// An undo function is a Lua function that a script registers with undo.call to revert a change. It may run later in
// another process, which has only the script's file and a record of the function's variables. Script.Undo therefore
// starts the script again, so that undo.define is executed. At the first call that may reach a host or a server,
// beforeCall restores the variables, calls the undo function instead, and ends the script.

// Undo calls a function that the script has given to undo.define. For that it runs the script's preamble: all that
// comes before the first call that may reach a host or a server.
//
// The values may come from a node, and must not be able to redirect an HTTP request. If there are any values, the
// function can only contact servers that appear in the script's files or in one of the strings in named.
func (s *Script) Undo(ctx context.Context, call Call, function string, values map[string]Value, named []string) error {
	if err := checkUndoValues(values); err != nil {
		return fmt.Errorf("cannot use the recorded values of %q: %w", function, err)
	}
	invocation := &undoInvocation{
		function: function, values: values, trustedTexts: slices.Clone(named),
		hasUntrustedWords: len(values) > 0, inputs: undo.InputsOf(ctx),
	}
	if invocation.inputs.Record != "" {
		if err := json.Unmarshal([]byte(invocation.inputs.Record), &invocation.record); err != nil {
			return fmt.Errorf("cannot use the recorded variables of %q: %w", function, errDamaged)
		}
		call.Seed, _ = strconv.ParseUint(invocation.record.Seed, 10, 64) // any other text is as good as 0
	}
	invocation.restored = map[slotKey]bool{}
	files, _ := s.withRequired()
	for _, f := range files {
		invocation.trustedTexts = append(invocation.trustedTexts, string(f.text))
	}
	call.Limits = call.Limits.withDefaults()
	ctx, cancel := context.WithTimeoutCause(ctx, call.Limits.Time, call.Limits.timeError())
	defer cancel()
	run := newSession(ctx, s, call)
	defer run.meter.cancel(context.Canceled)
	run.undos.invocation = invocation
	run.turn.Lock()
	defer run.turn.Unlock()
	_, err := run.run(func(run *session) error {
		run.endPreamble(run.state, function)
		return nil
	})
	if invocation.called {
		_, err = run.tolerateSkippedRequests(Result{}, invocation.err)
	}
	return err
}

// undoState is a session's state for the functions of undo.define. A session is one execution of a script.
type undoState struct {
	defined map[string]*Function
	// preambleEndedBy names the call that has ended the script's preamble; "" until then.
	preambleEndedBy string
	// fromPrompt says that the code comes from a prompt, and cannot be read again.
	fromPrompt bool
	// invocation is set only in a session that Script.Undo has started to run an undo function.
	invocation *undoInvocation

	// preambles has what cannot be recorded of each function's variables, as it was when the preamble ended.
	preambles map[string]map[string]lua.LValue
	// declared has each function's variables as they were at undo.define.
	declared map[string]map[slotKey]*slot
	// updated has the IDs of the undos whose variables have changed since the registration.
	updated map[string]bool
	modules []string // in the order in which they were loaded
	sources []*textSource
	private []privateText
	tracked []*undoCapture
	lookups map[string]lookup
	scanned bool // addLiteralLookups has run
	// clockReadings are the times that the preamble has read, and lastReading the latest of all.
	clockReadings []float64
	lastReading   float64
}

// undoInvocation is the execution of one recorded undo.call.
type undoInvocation struct {
	function     string
	values       map[string]Value
	trustedTexts []string // texts of the site that may name servers
	inputs       undo.Inputs
	record       undoRecord
	// hasUntrustedWords means that the function gets single words (see plainWord) from a record that a node could have forged.
	// hasUntrustedText means that it gets arbitrary strings from such a record.
	hasUntrustedWords, hasUntrustedText bool
	firstReading                        float64

	restorer *decoder
	restored map[slotKey]bool

	called bool
	err    error
}

// errUndone ends a script after the function of its undo, in a way that pcall cannot catch.
var errUndone = errors.New("the undo has finished")

// inPreamble lists the functions, and tables of functions, that a preamble may call beside those that only compute.
var inPreamble = []string{
	"undo.define", "cluster", "host", "hosts", "secret", "var", "log", "list", "time.now", "time.format", "time.parse", "os",
}

// beforeCall precedes each function of the API.
func (s *session) beforeCall(l *lua.LState, f *Func, name string, args []Value) {
	if s.undos.preambleEndedBy == "" && !f.Computes {
		table, _, _ := strings.Cut(name, ".")
		if !slices.Contains(inPreamble, name) && !slices.Contains(inPreamble, table) {
			s.endPreamble(l, name)
			s.must(l, s.meter.over)
		}
	}
	if invocation := s.undos.invocation; invocation != nil {
		if err := invocation.checkAccess(name, args); err != nil {
			s.raise(l, name, err)
		}
	} else if isLookup(name) && s.environment().Undos != nil {
		s.noteLookup(f, args)
	} else if len(s.undos.tracked) > 0 && isRecorded(name) {
		if err := s.noteAssignments(l, mayChange(name, args)); err != nil {
			s.raise(l, name, err)
		}
	}
}

// endPreamble marks the end of the preamble. In a session of Script.Undo, it calls the undo function and ends the
// script.
func (s *session) endPreamble(l *lua.LState, callName string) {
	s.undos.preambleEndedBy = callName
	if s.undos.invocation == nil && len(s.undos.defined) > 0 {
		s.notePreamble(l)
	}
	if invocation := s.undos.invocation; invocation != nil && !invocation.called {
		invocation.called = true
		invocation.err = s.callUndo(l, invocation)
		_ = s.meter.end(errUndone) // an earlier end is in invocation.err
	}
}

func (s *session) callUndo(l *lua.LState, invocation *undoInvocation) error {
	f := s.undos.defined[invocation.function]
	if f == nil {
		return &Error{File: s.script.Name, Message: fmt.Sprintf("the script does not define the undo %q", invocation.function)}
	}
	if err := s.restoreVariables(l, f.f, invocation.record); err != nil {
		return &Error{File: s.script.Name, Message: fmt.Sprintf("the recorded variables of %q cannot be used: %s", invocation.function, err)}
	}
	values, err := s.lua(l, invocation.values)
	if err == nil {
		l.Push(f.f)
		l.Push(values)
		err = cmp.Or(l.PCall(1, 0, nil), s.meter.over)
	}
	if err == nil {
		return nil
	}
	var verdict *Verdict
	if raised, ok := errors.AsType[*lua.ApiError](err); ok {
		verdict = verdictOf(raised.Object)
	}
	switch {
	case verdict == nil:
		return s.failure(s.script.Name, err)
	case verdict.Outcome != Pass:
		return &Error{File: s.script.Name, Message: verdict.Reading}
	}
	return nil
}
