package lua

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/secret"
	lua "github.com/yuin/gopher-lua"
)

// Value is what goes in and out of scripts: nil, bool, float64, string, []Value, map[string]Value, secret.String,
// Object, *Function, and on the way in also int, int64, []string, map[string]string and Table.
type Value = any

// Table is a value on the way in that is a list and has named fields too.
type Table struct {
	List  []Value
	Named map[string]Value
}

// Object is a value with methods, such as a host. It stays a Go value; scripts hold it and call its methods.
type Object interface {
	// Class is the name under which the API declares its methods.
	Class() string
	// String is what tostring shows.
	String() string
}

// Function is a function of the script.
type Function struct{ f *lua.LFunction }

// Line is where it begins in its file; 0 for one that is not written in Lua.
func (f *Function) Line() int {
	if f.f.Proto == nil {
		return 0
	}
	return f.f.Proto.LineDefined
}

// maxValueDepth bounds how deep lists and maps nest that go in and out. A table that holds itself is deeper.
const maxValueDepth = 50

// value takes a value out of the script.
func (s *session) value(v lua.LValue) (Value, error) { return s.valueAt(v, 0) }

// exactValue is value for what is encoded: a list without items stays a list.
func (s *session) exactValue(v lua.LValue) (Value, error) {
	s.keepLists = true
	defer func() { s.keepLists = false }()
	return s.value(v)
}

// markList remembers that a table is a list, if it has no items to show that.
func (s *session) markList(t *lua.LTable) *lua.LTable {
	if t.Len() == 0 {
		if s.emptyLists == nil {
			s.emptyLists = map[*lua.LTable]bool{}
		}
		s.emptyLists[t] = true
	}
	return t
}

func (s *session) valueAt(v lua.LValue, depth int) (Value, error) {
	switch v := v.(type) {
	case *lua.LNilType:
		return nil, nil
	case lua.LBool:
		return bool(v), nil
	case lua.LNumber:
		return float64(v), nil
	case lua.LString:
		if depth > 0 { // a table may hold one long text a thousand times, and whoever gets it may write them all
			return string(v), s.meter.alloc(int64(len(v)))
		}
		return string(v), nil
	case *lua.LUserData:
		if hidden, ok := v.Value.(secretObject); ok {
			return hidden.text, nil
		}
		return v.Value, nil
	case *lua.LFunction:
		return &Function{v}, nil
	case *lua.LTable:
		if depth >= maxValueDepth {
			return nil, fmt.Errorf("tables are nested deeper than %d levels, or a table contains itself", maxValueDepth)
		}
		return s.tableValue(v, depth)
	}
	return nil, fmt.Errorf("a %s cannot be passed to pxrun", v.Type())
}

// tableValue makes a list of a table whose keys are 1 to n, and a map of any other. An empty table is an empty map, but see exactValue.
func (s *session) tableValue(t *lua.LTable, depth int) (Value, error) {
	n, count := lengthOf(t), 0
	for k, _ := t.Next(lua.LNil); k != lua.LNil && count <= n; k, _ = t.Next(k) {
		count++
	}
	if err := s.meter.work(count); err != nil {
		return nil, err
	}
	if err := s.meter.alloc(int64(count) * 64); err != nil {
		return nil, err
	}
	if count == n && (n > 0 || s.keepLists && s.emptyLists[t]) {
		list := make([]Value, n)
		for i := range list {
			item, err := s.valueAt(itemAt(t, i+1), depth+1)
			if err != nil {
				return nil, fmt.Errorf("[%d]: %w", i+1, err)
			}
			list[i] = item
		}
		return list, nil
	}
	named := map[string]Value{}
	for k, v := t.Next(lua.LNil); k != lua.LNil; k, v = t.Next(k) {
		switch k.(type) {
		case lua.LString, lua.LNumber:
		default:
			return nil, fmt.Errorf("a table key must be a string, not a %s", k.Type())
		}
		item, err := s.valueAt(v, depth+1)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", shortKey(k), err)
		}
		if err := errors.Join(s.meter.work(1), s.meter.alloc(100)); err != nil {
			return nil, err
		}
		named[stringOf(k)] = item
	}
	return named, nil
}

// lua puts a value into the script.
func (s *session) lua(l *lua.LState, v Value) (lua.LValue, error) { return s.luaAt(l, v, 0) }

func (s *session) luaAt(l *lua.LState, v Value, depth int) (lua.LValue, error) {
	if depth > maxValueDepth {
		return nil, fmt.Errorf("the value is nested deeper than %d levels", maxValueDepth)
	}
	switch v := v.(type) {
	case nil:
		return lua.LNil, nil
	case bool:
		return lua.LBool(v), nil
	case float64:
		return lua.LNumber(v), s.meter.alloc(8)
	case int:
		return lua.LNumber(v), s.meter.alloc(8)
	case int64:
		return lua.LNumber(v), s.meter.alloc(8)
	case string:
		return lua.LString(v), s.meter.alloc(int64(len(v)) + stringCost)
	case secret.String:
		return s.object(secretObject{v}), s.meter.alloc(objectCost)
	case placeholder:
		return s.placeholderTable(l, v)
	case guestObject:
		return s.guestTable(l, v, depth)
	case Object:
		return s.object(v), s.meter.alloc(objectCost)
	case skippedResponse:
		return s.skippedResponseTable(l, v)
	case *Function:
		return v.f, nil
	case []string:
		return s.list(l, len(v), depth, func(i int) Value { return v[i] })
	case []Value:
		return s.list(l, len(v), depth, func(i int) Value { return v[i] })
	case map[string]string:
		return s.named(l, keysOf(v), depth, func(k string) Value { return v[k] })
	case map[string]Value:
		return s.named(l, keysOf(v), depth, func(k string) Value { return v[k] })
	case Table:
		t, err := s.named(l, keysOf(v.Named), depth, func(k string) Value { return v.Named[k] })
		for i := 0; i < len(v.List) && err == nil; i++ {
			var item lua.LValue
			if item, err = s.luaAt(l, v.List[i], depth+1); err == nil {
				t.(*lua.LTable).RawSetInt(i+1, item)
				err = s.meter.alloc(slotCost)
			}
		}
		return t, err
	}
	return nil, fmt.Errorf("a %T cannot be passed to a script", v)
}

// objectCost is what an object costs, in bytes.
const objectCost = 160

func keysOf[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func (s *session) list(l *lua.LState, n, depth int, item func(i int) Value) (lua.LValue, error) {
	if err := errors.Join(s.meter.work(n), s.meter.alloc(tableCost+listCost(n))); err != nil {
		return nil, err
	}
	t := noteCreation(l, l.CreateTable(n, 0))
	for i := range n {
		v, err := s.luaAt(l, item(i), depth+1)
		if err != nil {
			return nil, err
		}
		t.RawSetInt(i+1, v)
	}
	return s.markList(t), nil
}

func (s *session) named(l *lua.LState, keys []string, depth int, item func(k string) Value) (lua.LValue, error) {
	if err := errors.Join(s.meter.work(len(keys)), s.meter.alloc(tableCost+int64(len(keys))*fieldCost)); err != nil {
		return nil, err
	}
	t := noteCreation(l, l.CreateTable(0, max(len(keys), 1)))
	for _, k := range keys {
		v, err := s.luaAt(l, item(k), depth+1)
		if err != nil {
			return nil, err
		}
		if err := s.meter.alloc(int64(len(k))); err != nil {
			return nil, err
		}
		t.RawSetString(k, v)
	}
	return t, nil
}

// object makes a script's handle of a Go value.
func (s *session) object(v Object) lua.LValue {
	host, isHost := v.(hostObject)
	// Only a run and its undos have one site. A test may have several labs whose hosts share their names.
	shared := isHost && (s.root != nil || s.undos.invocation != nil)
	if shared && s.hosts[host.Name()] != nil {
		return s.hosts[host.Name()]
	}
	u := s.state.NewUserData()
	if shared {
		s.hosts[host.Name()] = u
	}
	u.Value, u.Metatable = v, s.class(v.Class())
	return u
}

// class is the metatable of a class.
func (s *session) class(name string) *lua.LTable {
	if t := s.classes[name]; t != nil {
		return t
	}
	l := s.state
	meta := l.CreateTable(0, 8)
	meta.RawSetString("__metatable", lua.LFalse)
	meta.RawSetString("__tostring", l.NewFunction(func(l *lua.LState) int {
		o, ok := l.CheckUserData(1).Value.(Object)
		if !ok || o.Class() != name {
			l.RaiseError("expected a %s", name)
		}
		s.newText(l, o.String())
		return 1
	}))
	if name == (secretObject{}).Class() {
		s.forbid(meta)
	}
	if name == (hostObject{}).Class() {
		s.hostOperators(meta)
	}
	if s.call.API != nil {
		for i := range s.call.API.Classes {
			if class := &s.call.API.Classes[i]; class.Name == name {
				s.members(meta, class)
			}
		}
	}
	if s.classes == nil {
		s.classes = map[string]*lua.LTable{}
	}
	s.classes[name] = meta
	return meta
}

// newIndexMetatable returns the metatable {__index = index}.
func (s *session) newIndexMetatable(index lua.LGFunction) *lua.LTable {
	metatable := s.state.CreateTable(0, 1)
	metatable.RawSetString("__index", s.state.NewFunction(index))
	return metatable
}
