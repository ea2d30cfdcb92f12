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

// This file runs an undo function, perhaps much later and in another process. A function cannot be stored, so the script is
// started again:
//
//  1. runUndoSession runs the script's preamble: the code before the first call that may reach a host or a server. The
//     preamble includes undo.define. It recreates functions and secrets.
//  2. In place of that first call, endPreamble calls callUndo, and stores the result in the undoInvocation. Globals and
//     upvalues are restored from the original run's record, which lists them as alternating names and values.
//  3. endPreamble then stops the script with the error errUndone. runUndoSession discards it, and returns the stored result.
//
// The original run prepares for this: it notes the values that the preamble has created, and before each call collects what an
// undo may need. A value such as the name of a snapshot may depend on the time, so the undo's record has the times that the
// preamble has read. It also has the script's last reading, from which the clock continues inside the undo function.

// undoInvocation is one execution of an undo function.
type undoInvocation struct {
	function string           // "start" in the example
	values   map[string]Value // {node = "pve1"} in the example

	// inputs has the recorded outer variables of the function as JSON, and says whether they can be trusted.
	inputs undo.Inputs
	// record is that JSON, decoded.
	record undoRecord

	// The values and the record may come from a node, which could have forged them. checkAccess therefore limits what the
	// function may contact. The limits depend on the untrusted strings that it gets. A plain word, such as "pve1", means nothing
	// to a shell, but could name a server. Any other string could also contain a shell command.

	// trustedTexts are the script's files and the strings of the site. A server is known if it appears in one of them.
	trustedTexts []string
	// onlyKnownServers limits HTTP requests to known servers. It is set if there are values, or an untrusted plain word.
	onlyKnownServers bool
	// onlyHostsWithRecord forbids HTTP, and all hosts but those that store the record. It is set if the record has an
	// untrusted string that is not a plain word.
	onlyHostsWithRecord bool

	// The other fields change while the script runs.

	clockResumedAt float64          // the real time at which the script's clock continued from record.Now; 0 until then
	restorer       *decoder         // decodes the record; kept for the modules that the function loads later
	restored       map[slotKey]bool // the variables that have got their recorded values
	called         bool             // the preamble has ended, and callUndo has begun
	err            error            // the result of callUndo
}

// Undo calls the function that the script has defined under this name, with values as its argument. The outer variables
// that the function uses come from the record in ctx.
//
// If there are any values, the function can only contact servers that appear in the script's files or in siteTexts, which
// are trusted strings of the site.
func (s *Script) Undo(ctx context.Context, call Call, function string, values map[string]Value, siteTexts []string) error {
	if err := checkUndoValues(values); err != nil {
		return fmt.Errorf("cannot use the recorded values of %q: %w", function, err)
	}
	invocation := &undoInvocation{
		function: function, values: values, trustedTexts: slices.Clone(siteTexts),
		onlyKnownServers: len(values) > 0, inputs: undo.InputsOf(ctx),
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
		// pxrun may have skipped an HTTP request instead of sending it. An error due to the missing response is not a failure.
		_, err = run.tolerateSkippedRequests(Result{}, invocation.err)
	}
	return err
}

// errUndone ends a script after the function of its undo, in a way that pcall cannot catch.
var errUndone = errors.New("the undo has finished")

// callUndo restores the variables of the undo function, and calls it.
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

// beforeCall precedes each call of the API. name is the name of f in Lua, such as "undo.define".
func (s *session) beforeCall(l *lua.LState, f *Func, name string, args []Value) {
	if s.undos.isInPreamble() && !isAllowedInPreamble(f, name) {
		s.endPreamble(l, name)
		whyScriptEnded := s.meter.over
		s.must(l, whyScriptEnded) // Unless it is nil, this raises a Lua error, so the call is never made.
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

// allowedInPreamble lists the functions, and tables of functions, that a preamble may call beside those that only compute.
var allowedInPreamble = []string{
	"undo.define", "cluster", "host", "hosts", "secret", "var", "log", "list", "time.now", "time.format", "time.parse", "os",
}

func isAllowedInPreamble(f *Func, name string) bool {
	table, _, _ := strings.Cut(name, ".")
	return f.Computes || slices.Contains(allowedInPreamble, name) || slices.Contains(allowedInPreamble, table)
}

// endPreamble runs just before callName, the first call that is not allowed in a preamble.
func (s *session) endPreamble(l *lua.LState, callName string) {
	s.undos.preambleEndedBy = callName
	if s.undos.isRunningUndo() {
		s.callUndoAndEndScript(l, s.undos.invocation)
	} else if len(s.undos.defined) > 0 {
		s.noteRecreatable(l) // These values need not be stored with an undo, because the preamble will create them again.
	}
}

// callUndoAndEndScript leaves the function's result in invocation.err. errUndone only serves to stop the interpreter.
func (s *session) callUndoAndEndScript(l *lua.LState, invocation *undoInvocation) {
	if invocation.called {
		return
	}
	invocation.called = true
	invocation.err = s.callUndo(l, invocation)
	_ = s.meter.end(errUndone) // This sets s.meter.over, unless the script has ended already.
}

// collectUndoInputs notes two things that an undo function may need later: each lookup in the site, such as var("x"), and the
// current values of its variables. The variables are noted before each call that leaves the script, such as host:run.
func (s *session) collectUndoInputs(l *lua.LState, f *Func, name string, args []Value) error {
	if isLookup(name) && s.environment().Undos != nil {
		s.noteLookup(f, args)
		return nil
	}
	if len(s.undos.tracked) == 0 || !leavesScript(name) {
		return nil
	}
	onlyReads := !mayChange(name, args)
	return s.noteAssignments(l, onlyReads)
}

// restoreVariables sets the variables that a function uses to their recorded values.
func (s *session) restoreVariables(l *lua.LState, f *lua.LFunction, record undoRecord) error {
	d := s.newRestorer(l)
	if _, err := d.decode(record.Function, f); err != nil { // This sets the upvalues of f.
		return err
	}
	globals := s.state.G.Global
	for i := 0; i+1 < len(record.Globals); i += 2 {
		name, _ := record.Globals[i].(string)
		fromPreamble := globals.RawGetString(name)
		value, err := d.decode(record.Globals[i+1], fromPreamble)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if !s.isLibrary(fromPreamble) {
			globals.RawSetString(name, value)
			s.undos.invocation.restored[s.globalKey(name)] = true
		}
	}
	if err := s.restoreModules(d); err != nil {
		return err
	}
	return s.refuseUnrecorded(l)
}

// newRestorer returns a decoder whose decode method takes a recorded value, and the preamble's value of the same variable.
// A node could have forged the record, so classifyRestoredText notes each string in which the two differ.
func (s *session) newRestorer(l *lua.LState) *decoder {
	d := &decoder{s: s, l: l, stringHook: s.undos.invocation.classifyRestoredText}
	d.decodeHook = d.decodeUndoPlaceholder
	return d
}

// decodeUndoPlaceholder decodes the objects that stand in the record for secrets and code. It does not handle ordinary data.
func (d *decoder) decodeUndoPlaceholder(stored map[string]any, fromPreamble lua.LValue) (v lua.LValue, handled bool, err error) {
	if index, isInPrivateFile := stored["private"].(float64); isInPrivateFile { // a possible secret, kept on the controller
		v, err = decodePrivate(d, int(index), fromPreamble)
		return v, true, err
	}
	if upvalues, isFunction := stored["upvalues"].([]any); isFunction {
		f, isStillFunction := fromPreamble.(*lua.LFunction)
		if !isStillFunction || f.IsG { // An edit has removed the Lua function, so a dummy receives its upvalues.
			f = &lua.LFunction{Proto: &lua.FunctionProto{}}
		}
		return fromPreamble, true, restoreUpvalues(d, f, upvalues)
	}
	if stored["preamble"] != nil {
		return fromPreamble, true, nil
	}
	return nil, false, nil
}

// restoreUpvalues sets the upvalues of f. It decodes even those that f no longer has, because other variables may share their tables.
func restoreUpvalues(d *decoder, f *lua.LFunction, stored []any) error {
	for i := 0; i+1 < len(stored); i += 2 {
		name, _ := stored[i].(string)
		index := slices.Index(f.Proto.DbgUpvalues, name)
		fromPreamble := lua.LValue(lua.LNil)
		if index >= 0 {
			fromPreamble = f.Upvalues[index].Value()
		}
		value, err := d.decode(stored[i+1], fromPreamble)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if index >= 0 && !slices.Contains(hiddenNames, name) { // those are helpers that pxrun has inserted
			f.Upvalues[index].SetValue(value)
			d.s.undos.invocation.restored[slotKey{upvalue: f.Upvalues[index]}] = true
		}
	}
	return nil
}

// refuseUnrecorded fails if an edit has given the function a variable whose value in the run is not known.
func (s *session) refuseUnrecorded(l *lua.LState) error {
	invocation := s.undos.invocation
	if hasRecord := invocation.inputs.Record != ""; !hasRecord {
		return nil
	}
	for _, entry := range s.scanUndoVariables(l, invocation.function).usedSlots {
		neverRecorded := entry.undoValue.Type() == lua.LTFunction || isSecret(entry.undoValue) || s.isLibrary(entry.undoValue)
		if entry.isVariable && !neverRecorded && !invocation.restored[entry.slotKey] {
			return fmt.Errorf("the function now uses %s, which the original run did not record: "+
				"revert that edit of the script, and try again", entry.path)
		}
	}
	return nil
}

// replayClock returns the recorded clock readings while the preamble runs. Inside the undo function, the clock
// continues from the time of the registration.
func (invocation *undoInvocation) replayClock(actual float64) float64 {
	if !invocation.called && len(invocation.record.Readings) > 0 {
		reading := invocation.record.Readings[0]
		invocation.record.Readings = invocation.record.Readings[1:]
		return reading
	}
	if hasRecordedTime := invocation.record.Now != 0; !hasRecordedTime {
		return actual
	}
	if invocation.clockResumedAt == 0 {
		invocation.clockResumedAt = actual
	}
	return invocation.record.Now + (actual - invocation.clockResumedAt)
}

// trackClockReading remembers a time for the records of undos, and returns it. A running undo gets the recorded time instead.
func (s *session) trackClockReading(seconds float64) float64 {
	const maxReadings = 100 // bounds the record; further readings are treated like those inside the undo function
	if s.undos.isRunningUndo() {
		return s.undos.invocation.replayClock(seconds)
	}
	if s.undos.isInPreamble() && len(s.undos.clockReadings) < maxReadings {
		s.undos.clockReadings = append(s.undos.clockReadings, seconds)
	}
	s.undos.lastReading = seconds
	return seconds
}
