package lua

import lua "github.com/yuin/gopher-lua"

// hostOperators makes hosts compare and concatenate by name.
func (s *session) hostOperators(meta *lua.LTable) {
	name := func(v lua.LValue) lua.LValue {
		if host, ok := objectOf(v, hostObject{}.Class()); ok {
			return lua.LString(host.String())
		}
		return v
	}
	meta.RawSetString("__eq", s.state.NewFunction(func(l *lua.LState) int {
		l.Push(lua.LBool(name(l.Get(1)) == name(l.Get(2))))
		return 1
	}))
	meta.RawSetString("__concat", s.state.NewFunction(func(l *lua.LState) int {
		l.Replace(1, name(l.Get(1)))
		l.Replace(2, name(l.Get(2)))
		return s.concat(l)
	}))
}
