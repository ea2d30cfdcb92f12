package lua

import (
	"bytes"
	"encoding/json"

	lua "github.com/yuin/gopher-lua"
)

// This file finds the values that a Lua function can reach, without running it. A resume needs that when it skips a
// completed step such as step("pick", function() return vm end). The recorded result should become the very table that
// the variable vm holds, and not a copy of it.

// guestFinder returns a stepResults.findGuest, which looks a recorded guest up among the variables of f. The variables
// are searched once, at the first lookup.
func (s *session) guestFinder(f *lua.LFunction) func(int, any) *lua.LTable {
	var reached map[lua.LValue]bool
	return func(_ int, fields any) *lua.LTable {
		if reached == nil {
			reached = s.reachableFrom(f)
		}
		return s.onlyGuestWithFields(reached, fields)
	}
}

// onlyGuestWithFields returns the guest among the candidates that has these fields, or nil if none or several do.
func (s *session) onlyGuestWithFields(candidates map[lua.LValue]bool, fields any) (found *lua.LTable) {
	want, _ := json.Marshal(fields) //nolint:errchkjson // it was JSON
	for t, g := range s.guests {
		if !candidates[t] {
			continue
		}
		if have, err := json.Marshal(g.Fields()); err != nil || !bytes.Equal(have, want) {
			continue
		}
		if found != nil {
			return nil
		}
		found = t.(*lua.LTable)
	}
	return found
}

// reachableFrom returns the tables and functions that f can reach through upvalues and globals.
func (s *session) reachableFrom(f *lua.LFunction) map[lua.LValue]bool {
	seen := map[lua.LValue]bool{s.state.G.Global: true} // _G would lead to every global, even those that f never reads
	for queue := []lua.LValue{f}; len(queue) > 0; queue = queue[1:] {
		if seen[queue[0]] {
			continue
		}
		switch v := queue[0].(type) {
		case *lua.LTable:
			seen[v] = true
			queue = append(queue, v.Metatable)
			v.ForEach(func(_, item lua.LValue) { queue = append(queue, item) })
		case *lua.LFunction:
			seen[v] = true
			if v.IsG { // implemented in Go
				continue
			}
			for _, upvalue := range v.Upvalues {
				queue = append(queue, upvalue.Value())
			}
			for _, name := range globalsOf(v.Proto) {
				queue = append(queue, s.state.G.Global.RawGetString(name))
			}
		}
	}
	return seen
}

// globalsOf names the global variables that a function, or one inside it, reads.
func globalsOf(p *lua.FunctionProto) (names []string) {
	var uses globalUses
	uses.scanCode(p)
	for _, read := range uses.firstReads {
		names = append(names, read.name)
	}
	return names
}
