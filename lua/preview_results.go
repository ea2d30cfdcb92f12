package lua

import (
	"maps"

	"github.com/pxrun/pxrun/internal/plan/preview"
	lua "github.com/yuin/gopher-lua"
)

// While a script is only being planned, `local r = h:run("make")` runs nothing, so r.stdout is unknown. That matters
// only if the script reads it. This file builds result tables that detect such a read through their metatable.
// session.unread has the tables that have not been read yet.

// placeholder is the result of a call that was skipped because the script is only being planned (a preview). Its Lua
// table starts with the known fields. If the script reads another field, the guessed fields are filled in, and the plan
// is marked as incomplete from that line on (a gap).
type placeholder struct {
	function string // such as "host:run"
	call     string // the function with its arguments, by which a polling loop is recognized
	known    map[string]Value
	guessed  map[string]Value
	// onUse, if set, is called instead of recording a gap. See watchOutputUse.
	onUse func()
}

// placeholders replaces the tables among the results of a skipped call with placeholders.
func (s *session) placeholders(l *lua.LState, function string, call *preview.Call, values []Value) []Value {
	for i, v := range values {
		switch v := v.(type) {
		case map[string]Value:
			p := placeholder{function: function, call: s.lastCall, guessed: maps.Clone(v)}
			if changed, has := v["changed"]; has && !call.MayChangeNothing {
				p.known = map[string]Value{"changed": changed}
			}
			values[i] = p
		case string: // the use of a string cannot be detected, so assume that it is used
			s.noteGap(l, unknownResultReason(function, ""))
		}
	}
	return values
}

func unknownResultReason(function, field string) string {
	if field != "" {
		return "uses " + field + " from " + function + ", which is known only in the run"
	}
	return "uses the result of " + function + ", which is known only in the run"
}

func (s *session) placeholderTable(l *lua.LState, p placeholder) (lua.LValue, error) {
	made, err := s.lua(l, p.known)
	if err != nil {
		return nil, err
	}
	t := made.(*lua.LTable)
	t.Metatable = s.newIndexMetatable(func(l *lua.LState) int {
		key := l.Get(2)
		s.resolvePlaceholder(l, t, shortKey(key))
		l.Push(t.RawGet(key))
		return 1
	})
	if s.unread == nil {
		s.unread = map[*lua.LTable]placeholder{}
	}
	s.unread[t] = p
	return t, nil
}

// resolvePlaceholder fills in the guessed fields of t and records the use. It does nothing if t is not a placeholder.
func (s *session) resolvePlaceholder(l *lua.LState, t *lua.LTable, field string) {
	p, ok := s.unread[t]
	if !ok {
		return
	}
	delete(s.unread, t)
	t.Metatable = lua.LNil
	for _, name := range keysOf(p.guessed) {
		if t.RawGetString(name) == lua.LNil {
			value, err := s.lua(l, p.guessed[name])
			s.must(l, err)
			t.RawSetString(name, value)
		}
	}
	if p.onUse != nil {
		p.onUse()
		return
	}
	s.lastCall = p.call
	s.noteGap(l, unknownResultReason(p.function, field))
}

// resolvePlaceholdersIn resolves all placeholders nested in a value that the script passes to Go.
func (s *session) resolvePlaceholdersIn(l *lua.LState, v lua.LValue) {
	if len(s.unread) == 0 {
		return
	}
	seen := map[*lua.LTable]bool{}
	for queue := []lua.LValue{v}; len(queue) > 0; queue = queue[1:] {
		t, ok := queue[0].(*lua.LTable)
		if !ok || seen[t] {
			continue
		}
		seen[t] = true
		s.resolvePlaceholder(l, t, "")
		t.ForEach(func(_, item lua.LValue) { queue = append(queue, item) })
	}
}
