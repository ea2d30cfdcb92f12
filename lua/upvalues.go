package lua

import (
	"reflect"

	lua "github.com/yuin/gopher-lua"
)

// catch is l.PCall for a caller whose script goes on after an error.
//
// On an error the interpreter closes all open upvalues of the thread, also those of functions that go on running. Such a
// function and its closures would then have a copy each of a shared local. So their upvalues are set aside during the call.
// The call cannot miss them: a function opens and closes only the upvalues of its own locals.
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
