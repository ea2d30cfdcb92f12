package lua

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// This file encodes Lua values as JSON without loss, for the journal (see docs/internals/compatibility.md):
//
//	nil, boolean, finite number, UTF-8 string   the plain JSON value
//	NaN, infinity                               {"number": "NaN"}
//	any other string                            {"bytes": BASE64}
//	host, cluster                               {"host": NAME}, {"cluster": NAME}
//	table, guest                                a storedTable
//
// Functions, secrets and metatables are refused. Only the encoder for an undo's variables, which has an encodeHook, can handle
// them. meter.work counts the encoding against the script's limits.
//
// A repeated table is {"ref": ID}. The JSON may come from a run record on a node, so it is not trusted.
//
// The decoder's parameter old matters only for an undo. An undo first runs the top of its script, and then overwrites the script's
// variables with the recorded ones. old is the value that is overwritten. decodeHook takes functions and secrets, which are never
// stored, from old. stringHook notes the strings that differ from old, since a node may have forged them.

// storedTable is the JSON of a table: {"a", n = 1} becomes {"id": 1, "items": ["a"], "pairs": ["n", 1]}. A second
// occurrence of the same table becomes {"ref": 1}, which preserves sharing and cycles.
type storedTable struct {
	ID int `json:"id"`
	// Items has the values of the keys 1 to n. Pairs alternates the other keys and their values, in iteration order.
	Items []any `json:"items,omitempty"`
	Pairs []any `json:"pairs,omitempty"`
	// List says that an empty table is a list, and Guest has the fields of the guest that the table is.
	List  bool             `json:"list,omitempty"`
	Guest map[string]Value `json:"guest,omitempty"`
	// Meta is the metatable. Only the variables of an undo have one.
	Meta any `json:"meta,omitempty"`
}

// maxStoredDepth bounds how deep stored tables nest.
const maxStoredDepth = 200

var errStoredSecret = errors.New("the value contains a secret, which must not be stored in the journal")

// encoder turns values of one session into what encoding/json can write.
type encoder struct {
	s        *session
	isSecret func(string) bool
	// encodeHook, if set, is asked first for each value. It reports whether it has encoded the value itself.
	encodeHook func(path string, v lua.LValue) (stored any, done bool, err error)

	ids   map[*lua.LTable]int
	depth int
	// hasSharedTable says that a table has occurred twice.
	hasSharedTable bool
}

// encode encodes a value. path names it in errors.
func (e *encoder) encode(path string, v lua.LValue) (any, error) {
	if e.encodeHook != nil {
		if stored, done, err := e.encodeHook(path, v); done || err != nil {
			return stored, err
		}
	}
	if err := e.s.meter.work(1); err != nil {
		return nil, err
	}
	switch v := v.(type) {
	case *lua.LNilType:
		return nil, nil
	case lua.LBool:
		return bool(v), nil
	case lua.LNumber:
		if n := float64(v); math.IsNaN(n) || math.IsInf(n, 0) {
			return map[string]string{"number": strconv.FormatFloat(n, 'g', -1, 64)}, nil
		}
		return float64(v), nil
	case lua.LString:
		return e.encodeString(path, string(v))
	case *lua.LTable:
		return e.encodeTable(path, v)
	case *lua.LUserData:
		switch o := v.Value.(type) {
		case hostObject:
			return map[string]string{"host": o.Name()}, nil
		case clusterObject:
			return map[string]string{"cluster": o.Name()}, nil
		case secretObject:
			return nil, atPath(path, errStoredSecret)
		}
	}
	return nil, atPath(path, fmt.Errorf("a %s cannot be stored", v.Type()))
}

func atPath(path string, err error) error {
	if path == "" {
		return err
	}
	return fmt.Errorf("%s: %w", path, err)
}

func (e *encoder) encodeString(path, text string) (any, error) {
	if err := e.s.meter.work(len(text) / 64); err != nil {
		return nil, err
	}
	if e.isSecret != nil && e.isSecret(text) {
		return nil, atPath(path, errStoredSecret)
	}
	return storedString(text), nil
}

func storedString(text string) any {
	if !utf8.ValidString(text) {
		return map[string]string{"bytes": base64.StdEncoding.EncodeToString([]byte(text))}
	}
	return text
}

func (e *encoder) encodeTable(path string, t *lua.LTable) (_ any, err error) {
	if id, seen := e.ids[t]; seen {
		e.hasSharedTable = true
		return map[string]int{"ref": id}, nil
	}
	if e.depth++; e.depth > maxStoredDepth {
		return nil, fmt.Errorf("tables are nested deeper than %d levels", maxStoredDepth)
	}
	defer func() { e.depth-- }()
	if e.ids == nil {
		e.ids = map[*lua.LTable]int{}
	}
	stored := &storedTable{ID: len(e.ids) + 1, List: e.s.emptyLists[t]}
	e.ids[t] = stored.ID
	switch g, isGuest := e.s.guests[t]; {
	case isGuest:
		stored.Guest = g.Fields()
	case t.Metatable == lua.LNil: // an ordinary table has only its fields
	case e.encodeHook == nil: // this is not the encoder of an undo
		return nil, atPath(path, errors.New("a table with a metatable cannot be stored"))
	default:
		if stored.Meta, err = e.encode(path+".metatable", t.Metatable); err != nil {
			return nil, err
		}
	}
	for k, v := t.Next(lua.LNil); k != lua.LNil && err == nil; k, v = t.Next(k) {
		err = e.addField(path, stored, k, v)
	}
	return stored, err
}

func (e *encoder) addField(path string, stored *storedTable, k, v lua.LValue) error {
	path = fieldPath(path, k)
	value, err := e.encode(path, v)
	if err != nil {
		return err
	}
	if continuesList := k == lua.LNumber(len(stored.Items)+1); continuesList {
		stored.Items = append(stored.Items, value)
		return nil
	}
	key, err := e.encode(path+keySuffix, k)
	stored.Pairs = append(stored.Pairs, key, value)
	return err
}

// keySuffix is appended to the path of a field to refer to the field's key instead of its value.
const keySuffix = " (its key)"

// fieldPath names a field of a table.
func fieldPath(table string, k lua.LValue) string {
	name, isName := k.(lua.LString)
	switch {
	case !isName && lua.LVCanConvToString(k):
		return table + "[" + stringOf(k) + "]"
	case !isName:
		return table + "[…]"
	case table == "":
		return string(name)
	}
	return table + "." + string(name)
}

func (e *encoder) encodeAll(values []lua.LValue) (all []any, err error) {
	all = make([]any, len(values))
	for i, v := range values {
		path := ""
		if len(values) > 1 {
			path = "result " + strconv.Itoa(i+1)
		}
		if all[i], err = e.encode(path, v); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// isPlainJSON reports whether an encoded value has only scalars, lists, and tables with strings as keys.
func isPlainJSON(stored any) bool {
	switch stored := stored.(type) {
	case nil, bool, float64, string:
		return true
	case *storedTable:
		return stored.isPlainListOrObject()
	}
	return false
}

func (t *storedTable) isPlainListOrObject() bool {
	isList := len(t.Items) > 0 || t.List
	isObject := len(t.Pairs) > 0
	if t.Guest != nil || (isList && isObject) {
		return false
	}
	for i := 0; i < len(t.Pairs); i += 2 {
		if _, keyIsString := t.Pairs[i].(string); !keyIsString {
			return false
		}
	}
	for _, v := range slices.Concat(t.Items, t.Pairs) {
		if !isPlainJSON(v) {
			return false
		}
	}
	return true
}

// storedResults are the results of a call or a step.
type storedResults struct {
	Values []any `json:"values,omitempty"`
	// Error is the message of a call that has raised one.
	Error string `json:"error,omitempty"`
	// Guest has the fields of the guest after one of its methods.
	Guest map[string]Value `json:"guest,omitempty"`
}

func (r storedResults) text() string {
	data, _ := json.Marshal(r) //nolint:errchkjson // the encoder has left only what JSON can hold
	return string(data)
}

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
		if host, ok := lists.Find(env.Hosts, func(h Host) bool { return h.Name() == text }); ok {
			return d.s.lua(d.l, hostObject{host})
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
		d.tables[id] = noteCreation(d.l, d.l.CreateTable(0, 0))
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
