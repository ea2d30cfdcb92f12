package lua

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// This file decodes the JSON that stored.go writes back into Lua values, for a resume or an undo. Scalars are plain
// JSON. A table is {"id": 1, "items": [list items], "pairs": [key, value, …]}, a repeated table is {"ref": 1}, and
// other values are tagged, as in {"host": "pve1"}. The JSON may come from a run record on a node, so it is not trusted.
//
// The parameter old matters only for an undo. An undo first runs the top of its script, and then overwrites the
// script's variables with the recorded ones. old is the value that is overwritten. decodeHook takes functions and secrets,
// which are never stored, from old. stringHook notes the strings that differ from old, since a node may have forged them.

var errDamaged = errors.New("the record is damaged")

// decoder makes the values of one record.
type decoder struct {
	s *session
	l *lua.LState
	// decodeHook, if set, is asked first for each object. It reports whether it has decoded the object itself.
	decodeHook func(stored map[string]any, old lua.LValue) (v lua.LValue, done bool, err error)
	// stringHook, if set, is called with each decoded string and the value that the string replaces.
	stringHook func(text string, old lua.LValue)

	tables map[float64]*lua.LTable
}

// decode converts a stored value to a Lua value. old is the current value of the variable or field, or lua.LNil.
func (d *decoder) decode(stored any, old lua.LValue) (lua.LValue, error) {
	switch stored := stored.(type) {
	case map[string]any:
		return d.decodeObject(stored, old)
	case []any: // a Lua list is stored as an object too
		return nil, errDamaged
	case string:
		if d.stringHook != nil {
			d.stringHook(stored, old)
		}
	}
	return d.s.lua(d.l, stored) // converts a Go value to Lua
}

func (d *decoder) decodeObject(object map[string]any, old lua.LValue) (lua.LValue, error) {
	if d.decodeHook != nil {
		if v, done, err := d.decodeHook(object, old); done || err != nil {
			return v, err
		}
	}
	if id, isRef := object["ref"].(float64); isRef {
		return d.table(id), nil
	}
	if id, isTable := object["id"].(float64); isTable {
		return d.decodeTable(d.table(id), object, old)
	}
	for kind, v := range object { // a tagged value has exactly one entry
		text, _ := v.(string)
		return d.decodeTagged(kind, text, old)
	}
	return nil, errDamaged
}

func (d *decoder) decodeTagged(kind, text string, old lua.LValue) (lua.LValue, error) {
	env := d.s.environment()
	switch kind {
	case "number":
		n, err := strconv.ParseFloat(text, 64)
		return lua.LNumber(n), err
	case "bytes":
		data, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return nil, errDamaged
		}
		return d.decode(string(data), old)
	case "host":
		if i := slices.IndexFunc(env.Hosts, func(h Host) bool { return h.Name() == text }); i >= 0 {
			return d.s.lua(d.l, hostObject{env.Hosts[i]})
		}
		return nil, fmt.Errorf("the value refers to the host %s, which is no longer in the site or is excluded by --limit", text)
	case "cluster":
		if env.Cluster == nil || env.Cluster.Name() != text {
			return nil, fmt.Errorf("the value refers to the cluster %s, which is not this run's cluster", text)
		}
		return d.s.lua(d.l, clusterObject{env.Cluster})
	}
	return nil, errDamaged
}

// table is the table with an ID. A reference may come before the table's content.
func (d *decoder) table(id float64) *lua.LTable {
	if d.tables == nil {
		d.tables = map[float64]*lua.LTable{}
	}
	if d.tables[id] == nil {
		d.tables[id] = d.l.CreateTable(0, 0)
	}
	return d.tables[id]
}

// decodeTable fills the empty table t, and counts it against the script's memory limit.
func (d *decoder) decodeTable(t *lua.LTable, stored map[string]any, old lua.LValue) (_ lua.LValue, err error) {
	oldTable, _ := old.(*lua.LTable)
	if oldTable == nil {
		oldTable = d.l.CreateTable(0, 0)
	}
	items, _ := stored["items"].([]any)
	pairs, _ := stored["pairs"].([]any)
	for i, item := range items {
		if err := d.decodeField(t, oldTable, lua.LNumber(i+1), item); err != nil {
			return nil, err
		}
	}
	for i := 0; i+1 < len(pairs); i += 2 {
		key, err := d.decodeKey(pairs[i], oldTable)
		if err == nil {
			err = d.decodeField(t, oldTable, key, pairs[i+1])
		}
		if err != nil {
			return nil, err
		}
	}
	if stored["list"] == true {
		d.s.markList(t)
	}
	if fields, isGuest := stored["guest"].(map[string]any); isGuest {
		err = d.s.attachGuest(t, fields)
	} else if stored["meta"] != nil {
		t.Metatable, err = d.decode(stored["meta"], oldTable.Metatable)
	}
	return t, errors.Join(err, d.s.meter.alloc(tableCost))
}

// decodeKey decodes the key of a field. If the old table has the same key, that key counts as its old value.
func (d *decoder) decodeKey(stored any, oldTable *lua.LTable) (lua.LValue, error) {
	old := lua.LValue(lua.LNil)
	if name, isName := stored.(string); isName && oldTable.RawGetString(name) != lua.LNil {
		old = lua.LString(name)
	}
	key, err := d.decode(stored, old)
	if err != nil {
		return key, err
	}
	n, isNumber := key.(lua.LNumber)
	isNaN := isNumber && math.IsNaN(float64(n))
	if key == lua.LNil || isNaN { // Lua allows neither as a key
		return nil, errDamaged
	}
	return key, nil
}

func (d *decoder) decodeField(t, oldTable *lua.LTable, key lua.LValue, stored any) error {
	value, err := d.decode(stored, oldTable.RawGet(key))
	if err == nil {
		d.s.store(d.l, t, key, value)
	}
	return err
}

func (d *decoder) decodeAll(stored []any) (values []lua.LValue, err error) {
	values = make([]lua.LValue, len(stored))
	for i, v := range stored {
		if values[i], err = d.decode(v, lua.LNil); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// attachGuest gives a table the methods of the guest that had these fields.
func (s *session) attachGuest(t *lua.LTable, stored map[string]any) error {
	cluster := s.environment().Cluster
	if cluster == nil {
		return errors.New("the value refers to a guest, but the run has no cluster")
	}
	return s.makeGuest(t, guestObject{cluster.Guest(decodeGuestFields(stored))})
}

// decodeGuestFields gives a guest's fields the Go types that JSON has lost. A missing field gets its zero value.
func decodeGuestFields(stored map[string]any) map[string]Value {
	fields := map[string]Value{}
	if identity, recorded := stored[replay.GuestIdentity].(string); recorded {
		fields[replay.GuestIdentity] = identity
	}
	for _, p := range guestFields {
		switch v := stored[p.Name]; p.Type {
		case typeNumber:
			n, _ := v.(float64)
			fields[p.Name] = int(n)
		case typeBool:
			fields[p.Name] = v == true
		case typeTexts:
			all, _ := v.([]any)
			fields[p.Name] = lists.Map(all, func(item any) string { return fmt.Sprint(item) })
		default:
			fields[p.Name], _ = v.(string)
		}
	}
	return fields
}

// environment is what the script may reach; the zero value for a script without an API.
func (s *session) environment() *Environment {
	if s.call.API == nil || s.call.API.env == nil {
		return &Environment{}
	}
	return s.call.API.env
}
