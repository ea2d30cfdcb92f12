package lua

import (
	"reflect"

	lua "github.com/yuin/gopher-lua"
)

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
