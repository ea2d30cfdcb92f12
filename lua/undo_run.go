package lua

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// undoState is a session's state for the functions of undo.define. Script.Undo explains how they run, and what the
// preamble is.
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
	// unverified means that it gets arbitrary strings from such a record.
	hasUntrustedWords, hasUntrustedText bool
	firstReading                        float64

	restorer *decoder
	restored map[slotKey]bool

	called bool
	err    error
}

// errUndone ends a script after the function of its undo, in a way that pcall cannot catch.
var errUndone = errors.New("the undo has finished")

// Undo calls a function that the script has given to undo.define. For that it runs the script's preamble: all that
// comes before the first call that may reach a host or a server.
//
// The values may come from a node, and must not be able to redirect an HTTP request. If there are any values, the
// function can only contact servers that appear in the script's files or in one of the strings in named.
func (s *Script) Undo(ctx context.Context, call Call, function string, values map[string]Value, named []string) error {
	if err := checkUndoValues(values); err != nil {
		return fmt.Errorf("cannot use the recorded values of %q: %w", function, err)
	}
	due := &undoInvocation{function: function, values: values, trustedTexts: slices.Clone(named), hasUntrustedWords: len(values) > 0, inputs: undo.InputsOf(ctx)}
	if due.inputs.Record != "" {
		if err := json.Unmarshal([]byte(due.inputs.Record), &due.record); err != nil {
			return fmt.Errorf("cannot use the recorded variables of %q: %w", function, errDamaged)
		}
		call.Seed, _ = strconv.ParseUint(due.record.Seed, 10, 64) // any other text is as good as 0
	}
	due.restored = map[slotKey]bool{}
	files, _ := s.withRequired()
	for _, f := range files {
		due.trustedTexts = append(due.trustedTexts, string(f.text))
	}
	call.Limits = call.Limits.withDefaults()
	ctx, cancel := context.WithTimeoutCause(ctx, call.Limits.Time, call.Limits.timeError())
	defer cancel()
	run := newSession(ctx, s, call)
	defer run.meter.cancel(context.Canceled)
	run.undos.invocation = due
	run.turn.Lock()
	defer run.turn.Unlock()
	_, err := run.run(func(run *session) error {
		run.endPreamble(run.state, function)
		return nil
	})
	if due.called {
		_, err = run.tolerateSkippedRequests(Result{}, due.err)
	}
	return err
}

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
	if due := s.undos.invocation; due != nil {
		if err := due.checkAccess(name, args); err != nil {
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
func (s *session) endPreamble(l *lua.LState, by string) {
	s.undos.preambleEndedBy = by
	if s.undos.invocation == nil && len(s.undos.defined) > 0 {
		s.notePreamble(l)
	}
	if due := s.undos.invocation; due != nil && !due.called {
		due.called = true
		due.err = s.callUndo(l, due)
		_ = s.meter.end(errUndone) // an earlier end is in due.err
	}
}

func (s *session) callUndo(l *lua.LState, due *undoInvocation) error {
	f := s.undos.defined[due.function]
	if f == nil {
		return &Error{File: s.script.Name, Message: fmt.Sprintf("the script does not define the undo %q", due.function)}
	}
	if err := s.restoreVariables(l, f.f, due.record); err != nil {
		return &Error{File: s.script.Name, Message: fmt.Sprintf("the recorded variables of %q cannot be used: %s", due.function, err)}
	}
	values, err := s.lua(l, due.values)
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

// plainWord means nothing to a shell, and is neither an option nor an absolute path.
var plainWord = lazy.Compile(`^(\w[\w.:@/+=,-]{0,199})?$`)

func isPlainWord(text string) bool {
	return plainWord.MatchString(text) && !strings.Contains(text, "..") && !strings.Contains(text, "//")
}

// checkUndoValues refuses values that cannot be recorded, or that could do harm if a record were forged.
func checkUndoValues(values map[string]Value) error {
	for _, name := range keysOf(values) {
		if !plainWord.MatchString(name) {
			return fmt.Errorf("the name %q is not a single word", name)
		}
		switch v := values[name].(type) {
		case bool:
		case float64:
			if math.IsNaN(v) || math.IsInf(v, 0) {
				return fmt.Errorf("%s must be a finite number", name)
			}
		case string:
			if !isPlainWord(v) {
				return fmt.Errorf("%s must be a single word such as a name or an ID: "+
					"read URLs, paths and other strings from args or from the script's variables instead", name)
			}
		default:
			return fmt.Errorf("%s must be a string, a number or a boolean, got %s: "+
				"the undo function can call host(…) and secret(…) itself", name, kindOf(v))
		}
	}
	return nil
}

var writtenURL = lazy.Compile(`https?://(?:[^\s/@"']+@)?(\[[\w:.]+\]|[\w.-]+)`)

// checkServer refuses a URL unless a string in named equals the URL's host, or contains a URL with that host.
func checkServer(address string, named []string) error {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" {
		return errors.New("argument 1 (url) must start with http:// or https://")
	}
	server := parsed.Hostname()
	for _, text := range named {
		if text == server || text == parsed.Host {
			return nil
		}
		for _, found := range writtenURL.FindAllStringSubmatch(text, -1) {
			if strings.Trim(found[1], "[]") == server {
				return nil
			}
		}
	}
	return fmt.Errorf("an undo function that receives values may only send requests to servers that are named in the site: "+
		"write the URL of %s in the script or its args", server)
}
