package lua

import (
	"maps"

	"github.com/pxrun/pxrun/internal/plan/preview"
	lua "github.com/yuin/gopher-lua"
)

// placeholder is the result of a call that a preview has skipped. Its table has only the known fields. Asking it for
// another is a gap of the plan, and fills in the guessed ones.
type placeholder struct {
	function string
	call     string // see session.lastCall
	known    map[string]Value
	guessed  map[string]Value
	// onUse is set for a replayed result that a trial watches. Its use is no gap.
	onUse func()
}

// placeholders marks the results of a skipped call.
func (s *session) placeholders(l *lua.LState, function string, call *preview.Call, values []Value) []Value {
	for i, v := range values {
		switch v := v.(type) {
		case map[string]Value:
			p := placeholder{function: function, call: s.lastCall, guessed: maps.Clone(v)}
			if changed, has := v["changed"]; has && !call.Unsure {
				p.known = map[string]Value{"changed": changed}
			}
			values[i] = p
		case string: // it cannot tell when it is used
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
	meta := l.CreateTable(0, 1)
	meta.RawSetString("__index", l.NewFunction(func(l *lua.LState) int {
		key := l.Get(2)
		s.resolvePlaceholder(l, t, shortKey(key))
		l.Push(t.RawGet(key))
		return 1
	}))
	t.Metatable = meta
	if s.unread == nil {
		s.unread = map[*lua.LTable]placeholder{}
	}
	s.unread[t] = p
	return t, nil
}

// resolvePlaceholder makes a plain table of a placeholder that the script looks into. It leaves other tables alone.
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

// resolvePlaceholdersIn reveals the placeholders in a value that leaves the script.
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
