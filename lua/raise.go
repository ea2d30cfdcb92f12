package lua

import (
	"fmt"
	"reflect"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// This file raises and catches Lua errors. Both error and assert put the script's file and line before the message. They also set
// session.onPurpose, so that the journal can distinguish a deliberate failure from a bug in the script.

// raiseValue is Lua's error.
func (s *session) raiseValue(l *lua.LState) int {
	value, level := l.Get(1), optInt(l, 2, 1)
	if level > 0 && lua.LVCanConvToString(value) {
		value = lua.LString(s.position(l, level) + stringOf(value))
	}
	s.onPurpose = true
	l.Error(value, 0)
	return 0
}

func (s *session) assert(l *lua.LState) int {
	if !l.ToBool(1) {
		s.onPurpose = true
		l.Error(lua.LString(s.position(l, 1)+optString(l, 2, "assertion failed!")), 0)
	}
	return l.GetTop()
}

// endScript raises an error that pcall cannot catch. It does not return.
func (s *session) endScript(l *lua.LState, err error) { s.must(l, s.meter.end(err)) }

// position is "file:line: " of the call that is level calls up, and "" if that is not in a script.
func (s *session) position(l *lua.LState, level int) string {
	for depth := 1; ; depth++ {
		frame, ok := l.GetStack(depth)
		if !ok {
			return ""
		}
		f, err := l.GetInfo("fSl", frame, lua.LNil)
		if !s.isOperator(f) {
			level--
		}
		if level > 0 {
			continue
		}
		if err != nil || frame.CurrentLine < 1 {
			return ""
		}
		return fmt.Sprintf("%s:%d: ", frame.Source, frame.CurrentLine)
	}
}

// isOperator reports whether f is a helper that the rewriter inserts for an operator or for memory accounting. The
// script's author sees no call there, so its stack frame does not count as a level.
func (s *session) isOperator(f lua.LValue) bool {
	same := func(e entry) bool { return e.value == f }
	return slices.Contains(s.charges, f) || slices.ContainsFunc(s.script.runtime.library.arithmetic, same)
}

// catch is l.PCall for a caller whose script goes on after an error.
//
// It works around a bug of gopher-lua. An upvalue is a local that a closure has captured. It is open while it points to the
// stack, and closing it makes a copy. On an error, gopher-lua closes all upvalues, even those of functions that continue:
//
//	local n = 0; local function add() n = n + 1 end
//	pcall(error); add()  -- increments the copy, so n stays 0
//
// So the callers' open upvalues are hidden during the call. That is safe, since a function opens and closes only its own.
func catch(l *lua.LState, arguments, results int) error {
	open := openUpvalues(l)
	outer := *open
	*open = nil
	defer func() { *open = outer }()
	return l.PCall(arguments, results, nil)
}

var upvaluesField, _ = reflect.TypeFor[lua.LState]().FieldByName("uvcache")

// openUpvalues is the head of a thread's list of open upvalues. The field is not exported; ADR 95 has the alternatives.
func openUpvalues(l *lua.LState) **lua.Upvalue {
	field := reflect.ValueOf(l).Elem().FieldByIndex(upvaluesField.Index)
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface().(**lua.Upvalue)
}
