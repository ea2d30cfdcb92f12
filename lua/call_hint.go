package lua

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	lua "github.com/yuin/gopher-lua"
)

// This file adds a suggestion to the error of a script that calls a missing function. For text.strim(s), it suggests a
// similar function of the table text. For string.trim(s), it points to text.trim.

// callHint returns a "Did you mean" hint for a call of a function that does not exist.
func (s *session) callHint(l *lua.LState, name string) string {
	globals := l.G.Global
	if owner := s.globalTableLacking(l, name); owner != "" {
		if own := functionsOf(globals.RawGetString(owner)); len(own) > 0 {
			listing := fmt.Sprintf(" The functions in %s are %s.", owner, strings.Join(own, ", "))
			return cmp.Or(diag.DidYouMean(name, own), listing+s.suggestQualifiedName(name))
		}
	}
	// The table is unknown or has no functions, so any global table may have the intended function.
	var all []string
	for _, global := range s.globalNames() {
		all = append(all, functionsOf(globals.RawGetString(global))...) // _G is one of them
	}
	return cmp.Or(s.suggestQualifiedName(name), diag.DidYouMean(name, all))
}

// suggestQualifiedName returns a hint that lists the functions with this name in all global tables, or "".
func (s *session) suggestQualifiedName(name string) string {
	var found []string
	for _, global := range s.globalNames() {
		if !slices.Contains(functionsOf(s.state.G.Global.RawGetString(global)), name) {
			continue
		}
		if global == "_G" {
			found = append(found, "the global function "+name)
		} else {
			found = append(found, global+"."+name)
		}
	}
	if len(found) == 0 {
		return ""
	}
	return " Did you mean " + strings.Join(found, " or ") + "?"
}

// globalTableLacking returns the name of the global table in which the current line has looked for a missing field:
// "text" for text.strim(s). The interpreter's error does not name the table, so the line's bytecode is searched. The
// result is "" if there is no such table.
func (s *session) globalTableLacking(l *lua.LState, field string) string {
	proto, line := s.runningLine(l)
	if proto == nil {
		return ""
	}
	for i, instruction := range proto.Code {
		if proto.DbgSourcePositions[i] != line || !mayRead(proto, instruction, lua.LString(field)) {
			continue
		}
		name := globalBefore(proto, i) // the global that the previous instruction has loaded
		if t, ok := l.G.Global.RawGetString(name).(*lua.LTable); ok && t.RawGetString(field) == lua.LNil {
			return name
		}
	}
	return ""
}

// functionsOf are the names of the functions in a table, sorted.
func functionsOf(v lua.LValue) []string {
	var names []string
	if t, ok := v.(*lua.LTable); ok {
		t.ForEach(func(name, value lua.LValue) {
			if value.Type() == lua.LTFunction && name.Type() == lua.LTString {
				names = append(names, name.String())
			}
		})
	}
	slices.Sort(names)
	return names
}
