package lua

import (
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// A script's preamble is its code before the first call that may reach a host or a server:
//
//	local token = secret("api")              -- preamble
//	undo.define("start", function() … end)   -- preamble
//	host("pve1"):run("…")                    -- run ends the preamble
//
// The preamble is safe to run again, which is how Script.Undo later recreates an undo function. This file watches the
// script's calls for the end of the preamble. An ordinary run then notes which values the preamble has created, because they
// need not be stored. A run for Script.Undo calls the undo function and stops.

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
		s.notePreamble(l)
	}
}

func (s *session) callUndoAndEndScript(l *lua.LState, invocation *undoInvocation) {
	if invocation.called {
		return
	}
	invocation.called = true
	invocation.err = s.callUndo(l, invocation)
	_ = s.meter.end(errUndone) // if the script has ended already, invocation.err has the reason
}

// collectUndoInputs notes, before a call of an ordinary run, the values that an undo function may need later: the lookups
// in the site, such as var("x"), and the script's latest assignments to variables.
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
