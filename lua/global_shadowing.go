package lua

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// pxrun's API has globals with everyday names, such as text and list. A script that uses such a name for a variable of
// its own must still work. So the bytecode is searched for assignments to these names, and the API's value is removed
// before the script runs. session.yielded lists the removed names.

// commonNames are globals of the API that scripts also use for their own variables. For a script that assigns one, it starts as nil,
// as `text = (text or "") .. line` expects.
var commonNames = []string{"host", "list", "notify", "os", "report", "text", "undo", "var"}

// assignedGlobals lists the common names that a function, or one inside it, assigns.
func assignedGlobals(proto *lua.FunctionProto) []string {
	var names []string
	for _, instruction := range proto.Code {
		if int(instruction>>opcodeShift) != lua.OP_SETGLOBAL {
			continue
		}
		if name := proto.Constants[instruction&wideOperand].String(); slices.Contains(commonNames, name) {
			names = append(names, name)
		}
	}
	for _, inner := range proto.FunctionPrototypes {
		names = append(names, assignedGlobals(inner)...)
	}
	return names
}

// clearShadowedGlobals sets the API globals that the script assigns to nil, once, unless Call.Globals provides them.
func (s *session) clearShadowedGlobals(script *Script) {
	for _, name := range script.assigns {
		if _, given := s.call.Globals[name]; !given && !slices.Contains(s.yielded, name) {
			s.yielded = append(s.yielded, name)
			s.state.SetGlobal(name, lua.LNil)
		}
	}
}

// shadowedGlobalHint explains why a global of the API is nil; "" if that is not the reason.
func (s *session) shadowedGlobalHint(name string) string {
	if !slices.Contains(s.yielded, name) {
		return ""
	}
	return " The script assigns a global with this name, which hides pxrun's built-in global. Rename your variable or make it local."
}
