package lua

import (
	"bytes"
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// pxrun's API has globals with everyday names, such as text and list. A script that uses such a name for a variable of its own
// must still work. So the bytecode is searched for assignments to these names, and the API's value is removed before the script
// runs. session.yielded lists the removed names.
//
// Likewise, guests have a method called snapshots, which `g.snapshots = g.snapshots or {}` would find instead of nil.
// guestMetatable therefore hides a method if the script assigns its name and never calls it.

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

// nameUse is a set of flags that say how a script uses a name.
type nameUse uint8

const (
	assignedField nameUse = 1 << iota // x.name = …
	calledMethod                      // x:name(…)
)

// nameUses finds the fields that a script assigns and the methods that it calls. It reads tokens, so that strings, comments
// and white space make no difference.
func nameUses(src []byte) map[string]nameUse {
	uses := map[string]nameUse{}
	scanner := parse.NewScanner(bytes.NewReader(parserInput(src)), "")
	var lexer parse.Lexer
	var beforePrevious, previous ast.Token
	for {
		token, err := scanner.Scan(&lexer)
		switch {
		case err != nil, token.Type == parse.EOF:
			return uses
		case previous.Type == ':':
			uses[token.Str] |= calledMethod
		case beforePrevious.Type == '.' && token.Type == '=':
			uses[previous.Str] |= assignedField
		}
		beforePrevious, previous = previous, token
	}
}

// addNameUses merges the name uses of a script, a library or a line of the interactive prompt into the session.
func (s *session) addNameUses(script *Script) {
	if s.uses == nil {
		s.uses = make(map[string]nameUse, len(script.uses))
	}
	for name, use := range script.uses {
		s.uses[name] |= use
	}
}
