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
// After undo.call("start", {node = "pve1"}), function is "start", and values is the table, which becomes its argument. The
// outer variables that the function uses come from the record in ctx.
//
// The values may come from a node, and must not be able to redirect an HTTP request. If there are any, the function can only
// contact servers that appear in the script's files or in siteTexts, which are trusted strings of the site.
func (s *Script) Undo(ctx context.Context, call Call, function string, values map[string]Value, siteTexts []string) error {
	if err := checkUndoValues(values); err != nil {
		return fmt.Errorf("cannot use the recorded values of %q: %w", function, err)
	}
	invocation := &undoInvocation{
		function: function, values: values, trustedTexts: slices.Clone(siteTexts),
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
	return s.runUndoSession(ctx, call, invocation)
}

// runUndoSession runs the preamble and then the undo function in a new interpreter.
func (s *Script) runUndoSession(ctx context.Context, call Call, invocation *undoInvocation) error {
	call.Limits = call.Limits.withDefaults()
	ctx, cancel := context.WithTimeoutCause(ctx, call.Limits.Time, call.Limits.timeError())
	defer cancel()
	run := newSession(ctx, s, call)
	defer run.meter.cancel(context.Canceled)
	run.undos.invocation = invocation
	run.turn.Lock() // only the holder of this lock may execute Lua
	defer run.turn.Unlock()
	// If the script reaches its last line without accessing a host or a server, all of it was preamble.
	afterLastLine := func(ended *session) error {
		ended.endPreamble(ended.state, invocation.function)
		return nil
	}
	_, err := run.run(afterLastLine)
	if invocation.called {
		// The function's own result replaces errUndone. It does not count as a failure if the function only lacked
		// the response to an HTTP request that was skipped on purpose.
		_, err = run.tolerateSkippedRequests(Result{}, invocation.err)
	}
	return err
}

// undoState is a session's state for the functions of undo.define. A session is one execution of a script.
type undoState struct {
	defined map[string]*Function // by the name given to undo.define
	// preambleEndedBy names the call that has ended the script's preamble; "" until then.
	preambleEndedBy string
	// fromPrompt says that the code comes from a prompt, and cannot be read again.
	fromPrompt bool
	// invocation is set only in a session that Script.Undo has started to run an undo function.
	invocation *undoInvocation

	// recreatable has the values that the preamble creates, such as functions and secrets, by undo function and variable path.
	recreatable map[string]map[string]lua.LValue
	// slotsAtDefinition has each function's variables as they were at undo.define.
	slotsAtDefinition map[string]map[slotKey]*slot
	// updatedIDs has the IDs of the undos whose variables have changed since the registration.
	updatedIDs        map[string]bool
	modules           []string          // in the order in which they were loaded
	sources           []*textSource     // output that may come from protected files
	private           []privateText     // possible secrets, which are stored only on the controller
	tracked           []*undoCapture    // the registered undos whose records follow later assignments
	lookups           map[string]lookup // the script's calls of var() and hosts()
	hasLiteralLookups bool              // lookups includes the calls found in the script's source
	// clockReadings are the times that the preamble has read, and lastReading the latest of all.
	clockReadings []float64
	lastReading   float64
}

func (u *undoState) isRunningUndo() bool { return u.invocation != nil }

func (u *undoState) isInPreamble() bool { return u.preambleEndedBy == "" }

// undoInvocation is the execution of one recorded undo.call.
type undoInvocation struct {
	function     string
	values       map[string]Value
	trustedTexts []string    // texts of the site that may name servers
	inputs       undo.Inputs // the stored record, and how far it can be trusted
	record       undoRecord  // inputs.Record, decoded
	// hasUntrustedWords means that the function gets single words (see plainWord) from a record that a node could have forged.
	// hasUntrustedText means that it gets arbitrary strings from such a record. checkAccess restricts its calls accordingly.
	hasUntrustedWords, hasUntrustedText bool
	// clockResumedAt is the real time at which the script's clock continued from record.Now; 0 until then.
	clockResumedAt float64

	restorer *decoder         // kept for the modules that the function loads later
	restored map[slotKey]bool // the variables that have got their recorded values

	called bool  // the preamble has ended, and callUndo has begun
	err    error // the result of callUndo
}

// errUndone ends a script after the function of its undo, in a way that pcall cannot catch.
var errUndone = errors.New("the undo has finished")

// allowedInPreamble lists the functions, and tables of functions, that a preamble may call beside those that only compute.
var allowedInPreamble = []string{
	"undo.define", "cluster", "host", "hosts", "secret", "var", "log", "list", "time.now", "time.format", "time.parse", "os",
}

func isAllowedInPreamble(f *Func, name string) bool {
	table, _, _ := strings.Cut(name, ".")
	return f.Computes || slices.Contains(allowedInPreamble, name) || slices.Contains(allowedInPreamble, table)
}

// beforeCall precedes each function of the API, both in an ordinary run and in a session of Script.Undo.
func (s *session) beforeCall(l *lua.LState, f *Func, name string, args []Value) {
	if s.undos.isInPreamble() && !isAllowedInPreamble(f, name) {
		s.endPreamble(l, name)
		s.must(l, s.meter.over) // does not return if endPreamble has ended the script
	}
	var err error
	if s.undos.isRunningUndo() {
		err = s.undos.invocation.checkAccess(name, args)
	} else {
		err = s.collectUndoInputs(l, f, name, args)
	}
	if err != nil {
		s.raise(l, name, err)
	}
}

// collectUndoInputs notes, before a call of an ordinary run, the values that an undo function may need later.
func (s *session) collectUndoInputs(l *lua.LState, f *Func, name string, args []Value) error {
	if isLookup(name) && s.environment().Undos != nil {
		s.noteLookup(f, args)
		return nil
	}
	// The recorded calls are those that leave the script, such as host:run. The undos must be current before them.
	if len(s.undos.tracked) > 0 && isRecorded(name) {
		return s.noteAssignments(l, mayChange(name, args))
	}
	return nil
}

// endPreamble marks the end of the preamble. In a session of Script.Undo, it calls the undo function and ends the
// script.
func (s *session) endPreamble(l *lua.LState, callName string) {
	s.undos.preambleEndedBy = callName
	if !s.undos.isRunningUndo() && len(s.undos.defined) > 0 {
		s.notePreamble(l)
	}
	if invocation := s.undos.invocation; invocation != nil && !invocation.called {
		invocation.called = true
		invocation.err = s.callUndo(l, invocation)
		_ = s.meter.end(errUndone) // if the script has ended already, invocation.err has the reason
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
	return s.undoErrorOf(err)
}

// undoErrorOf interprets what an undo function has raised. A verdict, such as pass() or fail(), also leaves a function
// as a Lua error, and pass() is a success.
func (s *session) undoErrorOf(err error) error {
	var verdict *Verdict
	if raised, ok := errors.AsType[*lua.ApiError](err); ok {
		verdict = verdictOf(raised.Object)
	}
	switch {
	case verdict == nil:
		return s.failure(s.script.Name, err)
	case verdict.Outcome != Pass:
		return &Error{File: s.script.Name, Message: verdict.Reading} // the text given to fail()
	}
	return nil
}
