package lua

import (
	"context"
	"maps"
	"time"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// This file presents a VM or container to scripts as a Lua table with fields (g.name) and methods (g:start()). The
// session, which is one execution of a script, maps each such table to its Guest in session.guests.

// Guest is a VM or container. Every method that takes a context finds it on the node that has it at that moment.
// Those that return a boolean report whether they changed anything.
type Guest interface {
	// Fields returns the fields listed in guestFields, as the latest method call read them.
	Fields() map[string]Value
	// Host returns the node that Fields names, or nil if that node is not among the script's hosts.
	Host() Host
	Run(ctx context.Context, c Command) (Output, error)
	Config(ctx context.Context, current bool) (map[string]string, error)
	Snapshots(ctx context.Context) ([]Value, error)
	Start(ctx context.Context) (bool, error)
	Shutdown(ctx context.Context, timeout time.Duration, force bool) (bool, error)
	Set(ctx context.Context, options map[string]string) (bool, error)
	Snapshot(ctx context.Context, name, description string, memory bool) (bool, error)
	DeleteSnapshot(ctx context.Context, name string) (bool, error)
	Migrate(ctx context.Context, node string, options map[string]Value) (bool, error)
}

const typeGuest = "guest"

// guestObject is a guest in a script. Unlike other objects it is a plain table, so a script can add fields to it, and pass it to
// pairs or json.encode. Its metatable adds the field host and the methods.
type guestObject struct{ Guest }

// visibleFields omits the UUID or MAC addresses, which only serve to recognize the guest in a resume.
func (g guestObject) visibleFields() map[string]Value {
	fields := maps.Clone(g.Fields())
	delete(fields, replay.GuestIdentity)
	return fields
}

// GuestValue makes a guest a value for Call.Globals.
func GuestValue(g Guest) Value { return guestObject{g} }

func (s *session) guestTable(l *lua.LState, g guestObject, depth int) (lua.LValue, error) {
	v, err := s.luaAt(l, g.visibleFields(), depth)
	if err != nil {
		return nil, err
	}
	return v, s.makeGuest(v.(*lua.LTable), g)
}

// makeGuest gives a table the methods of a guest.
func (s *session) makeGuest(t *lua.LTable, g guestObject) error {
	if s.guests == nil {
		s.guests = map[lua.LValue]guestObject{}
		s.guestMeta = s.guestMetatable()
	}
	s.guests[t] = g
	t.Metatable = s.guestMeta
	return s.meter.alloc(guestCost)
}

// guestCost is what a guest costs outside its table, in bytes.
const guestCost = 1024

// guestMetatable builds the metatable that all guests share. Its __index(table, key) supplies the methods and host.
func (s *session) guestMetatable() *lua.LTable {
	methods, class := s.state.NewTable(), guestClass()
	for i := range class.Methods {
		f := &class.Methods[i]
		method := s.function(f, typeGuest+":"+f.Name, typeGuest)
		methods.RawSetString(f.Name, s.state.NewFunction(s.withFieldRefresh(method)))
	}
	return s.newIndexMetatable(func(l *lua.LState) int {
		table, key := l.Get(1), l.Get(2)
		member := methods.RawGet(key)
		if member != lua.LNil && s.uses[key.String()] == assignedField {
			member = lua.LNil // the script uses this name for a field of its own
		}
		if g, ok := s.guests[table]; ok && key == lua.LString("host") {
			if h := g.Host(); h != nil {
				s.alloc(l, objectCost)
				member = s.object(hostObject{h})
			}
		}
		l.Push(member)
		return 1
	})
}

// withFieldRefresh wraps a guest method so that each call copies the guest's current fields to its Lua table.
func (s *session) withFieldRefresh(method lua.LGFunction) lua.LGFunction {
	return func(l *lua.LState) int {
		n := method(l)
		s.refreshGuestFields(l, l.CheckTable(1))
		return n
	}
}

func (s *session) refreshGuestFields(l *lua.LState, guest *lua.LTable) {
	for name, field := range s.guests[guest].visibleFields() {
		v, err := s.lua(l, field)
		s.must(l, err)
		guest.RawSetString(name, v)
	}
}

// receiver is the object that a method is called on.
func (s *session) receiver(v lua.LValue, class string) (Value, bool) {
	if class == typeGuest {
		g, ok := s.guests[v]
		return g, ok
	}
	return objectOf(v, class)
}
