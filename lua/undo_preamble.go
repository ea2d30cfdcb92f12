package lua

import (
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// A Lua function cannot be stored. To call an undo function in a later process, pxrun therefore runs the beginning of its script
// again. That beginning is the preamble: the code before the first call that may reach a host or a server.
//
//	local token = secret("api")              -- preamble
//	undo.define("start", function() … end)   -- preamble
//	host("pve1"):run("…")                    -- run ends the preamble
//
// This file watches the script's calls of pxrun's API. What it does depends on why the script is running:
//
//   - An ordinary run notes the values that the preamble has created. Before each call, it collects what an undo may need.
//   - A run for an undo calls the undo function at the end of the preamble, and ends the script. Before each call, it checks
//     that the undo is allowed to make that call.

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
