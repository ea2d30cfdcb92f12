package lua

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// A script can register a Lua function that reverts its next change:
//
//	undo.define("start", function(values) … end)
//	undo.call("start", {node = "pve1"})
//
// This file runs such a function, perhaps much later and in another process. A function cannot be stored, so the script is
// started again:
//
//  1. runUndoSession runs the script's preamble: the code before the first call that may reach a host or a server. The
//     preamble includes undo.define.
//  2. In place of that first call, endPreamble (undo_preamble.go) calls callUndo, and stores the result in the undoInvocation.
//  3. endPreamble then stops the script with the error errUndone. runUndoSession discards it, and returns the stored result.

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
