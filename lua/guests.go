package lua

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/wildcard"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// This file presents a VM or container to scripts as a Lua table with fields (g.name) and methods (g:start()). The session, which
// is one execution of a script, maps each such table to its Guest in session.guests.
//
// Scripts find guests with cluster:guests and cluster:guest. In each Call, args[0] is the cluster, and the other arguments have
// already been checked against Params.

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
		if _, isGuest := s.guests[l.Get(1)]; isGuest {
			s.noteGuest(l, l.CheckTable(1)) // the method may fail halfway
		}
		n := method(l)
		s.refreshGuestFields(l, l.CheckTable(1))
		return n
	}
}

func (s *session) refreshGuestFields(l *lua.LState, guest *lua.LTable) {
	if isOuter := s.noteGuest(l, guest); isOuter {
		defer swapContext(l, s.meter)() // its new tags are outer too
	}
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

func clusterGuests() Func {
	return Func{
		Name: "guests", Doc: "The VMs and containers, sorted by ID.",
		Params: []Param{{Name: "filter", Type: typeTable, Optional: true, checkSelection: (*session).checkFilter, Doc: filterDoc, Fields: []Param{
			{Name: "name", Type: typeText, Optional: true, Doc: "a name, or a pattern with * and ?"},
			{Name: "kind", Type: typeText, Optional: true, Doc: `"vm" or "ct"`},
			{Name: "node", Type: typeText + "|host", Optional: true, Doc: "the guest's node"},
			{Name: "status", Type: typeText, Optional: true, Doc: `"running", "stopped", …`},
			{Name: "tag", Type: typeText, Optional: true, Doc: "one of the guest's tags"},
			{Name: "pool", Type: typeText, Optional: true, Doc: "the guest's pool"},
			{Name: "template", Type: typeBool, Optional: true, Doc: "whether the guest is a template"},
			{Name: "ha", Type: typeBool, Optional: true, Doc: "whether the HA manager manages the guest"},
		}}},
		Returns: []Param{{Name: "guests", Type: "guest[]", Doc: "the guests; may be empty"}}, Errors: "no node can be read",
		Example: `for _, g in ipairs(cluster():guests({tag = "postgres", status = "running"})) do print(g.name, g.node) end`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			c, filter := args[0].(clusterObject), args[1].(map[string]Value)
			if kind := filter["kind"]; kind != nil && kind != "vm" && kind != "ct" {
				return nil, fmt.Errorf(`invalid kind %q: use "vm" or "ct"`, kind)
			}
			pattern, _ := filter["name"].(string)
			if _, err := wildcard.Match(pattern, ""); err != nil {
				return nil, fmt.Errorf("name: %q is not a valid pattern", pattern)
			}
			all, err := c.Guests(ctx)
			chosen := []Value{}
			for _, fields := range all {
				if guestMatches(fields, filter) {
					chosen = append(chosen, guestObject{c.Guest(fields)})
				}
			}
			return []Value{chosen}, err
		},
	}
}

func guestMatches(fields, filter map[string]Value) bool {
	for key, want := range filter {
		if want == nil {
			continue
		}
		var match bool
		switch key {
		case "tag":
			match = slices.Contains(fields["tags"].([]string), want.(string))
		case "name":
			match, _ = wildcard.Match(want.(string), fields["name"].(string)) // the pattern has been checked
		default:
			match = Show(fields[key]) == Show(want)
		}
		if !match {
			return false
		}
	}
	return true
}

// GuestFinder is a Cluster that can find a guest without reading all others.
type GuestFinder interface {
	// FindGuests returns some results of Guests, among them all with an ID or name. If it cannot tell, it returns none.
	FindGuests(ctx context.Context, which Value) []map[string]Value
}

func clusterGuest() Func {
	return Func{
		Name: "guest", Doc: "Finds a guest by ID or name.",
		Params:  []Param{{Name: "which", Type: typeNumber + "|" + typeText, Doc: "the guest's ID or name"}},
		Returns: []Param{{Name: "guest", Type: typeGuest, Doc: "the guest"}},
		Errors:  "no node can be read; no guest matches, or several guests match", Example: `print(cluster():guest("db").node)`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			c, which := args[0].(clusterObject), Show(args[1])
			matches := func(fields map[string]Value) bool { return Show(fields["id"]) == which || fields["name"] == args[1] }
			var all []map[string]Value
			if finder, ok := c.Cluster.(GuestFinder); ok {
				all = finder.FindGuests(ctx, args[1])
			}
			if !slices.ContainsFunc(all, matches) {
				var err error
				if all, err = c.Guests(ctx); err != nil {
					return nil, err
				}
			}
			var found []Value
			var names []string
			for _, fields := range all {
				names = append(names, fields["name"].(string))
				if matches(fields) {
					found = append(found, guestObject{c.Guest(fields)})
				}
			}
			switch len(found) {
			case 0:
				return nil, fmt.Errorf("cluster %s has no guest %q.%s", c.Name(), which, diag.DidYouMean(which, names))
			case 1:
				return found, nil
			}
			return nil, fmt.Errorf("%d guests match %q; use the guest's ID", len(found), which)
		},
	}
}
