package lua

import (
	"encoding/json"
	"fmt"
	"maps"
	"strconv"

	lua "github.com/yuin/gopher-lua"
)

// A script can register a Lua function that reverts a change:
//
//	local stopped = {}
//	undo.define("start", function() start_all(stopped) end)
//	undo.call("start")
//
// After a crash, another process must run this undo function, and needs its variables. It gets them from two sources:
//
//   - Data, such as the table stopped, comes from an undoRecord in the journal.
//   - Functions and secrets, such as start_all, are never stored. The process recreates them by running the script's preamble,
//     which is the code before the first call that may access a host or a server.
//
// The record is made from an undoCapture, a copy of the variables in memory. The copy has one slot for each global, upvalue
// (an outer local, such as stopped) and table field. undo_encode.go walks the variables and encodes the slots, and
// undo_tracking.go updates the slots after later assignments.
//
// The same walk serves two purposes. When the preamble ends, a scan notes which values it has created (noteRecreatable). At
// undo.call, a capture records the variables, with a marker in place of each of those values (captureUndo).

// captureUndo records what a function needs at the time of its registration.
func (s *session) captureUndo(l *lua.LState, name string) (*undoCapture, error) {
	c := s.newCapture(l, name, s.undos.recreatable[name])
	if err := c.encodeVariables(); err != nil {
		return nil, err
	}
	c.captureLookups()
	c.record.Seed = strconv.FormatUint(s.call.Seed, 10)
	c.record.Readings = s.undos.clockReadings
	c.record.Now = s.undos.lastReading
	if c.record.Now == 0 { // the script has never read the clock
		c.record.Now = float64(s.environment().Now().UnixMilli()) / 1000
	}
	return c, nil
}

// undoCapture is the copy of one undo function's variables, and the record that is encoded from it.
type undoCapture struct {
	session *session
	thread  *lua.LState
	encoder *encoder
	record  undoRecord
	name    string // the name given to undo.define
	trackingState

	// recreatable has the functions, secrets and strings that the preamble recreates, by paths such as "config.token".
	// A scan fills this map, and a capture reads it.
	recreatable map[string]lua.LValue
	// scanOnly says that this is a scan, whose record is discarded.
	scanOnly bool
	slots    map[slotKey]*slot
	tables   map[*lua.LTable]*capturedTable
	reachedValues
}

// reachedValues lists the functions, variables and tables that the latest encodeVariables visited.
type reachedValues struct {
	functions   map[*lua.LFunction]bool
	globals     []string
	usedSlots   []*slot
	usedTables  []*capturedTable
	usesRequire bool
	// postponed encodes the slots that the script has assigned since undo.call. They must come last: see encodeSlot.
	postponed []func() error
}

func (s *session) newCapture(l *lua.LState, name string, recreatable map[string]lua.LValue) *undoCapture {
	return &undoCapture{
		session: s, thread: l, name: name, recreatable: recreatable,
		slots: map[slotKey]*slot{}, tables: map[*lua.LTable]*capturedTable{},
	}
}

// scanUndoVariables finds the variables that the named undo function can currently reach, without recording them.
func (s *session) scanUndoVariables(l *lua.LState, name string) *undoCapture {
	c := s.newCapture(l, name, map[string]lua.LValue{})
	c.scanOnly = true
	_ = c.encodeVariables() // the registration reports what is wrong
	return c
}

// noteRecreatable remembers what the functions of undo.define can reach when the preamble ends.
func (s *session) noteRecreatable(l *lua.LState) {
	s.undos.recreatable = map[string]map[string]lua.LValue{}
	for name := range s.undos.defined {
		s.undos.recreatable[name] = s.scanUndoVariables(l, name).recreatable
	}
}

// slotKey identifies an upvalue, or else a field of a table. A global variable is such a field.
type slotKey struct {
	upvalue *lua.Upvalue
	table   *lua.LTable
	key     lua.LValue
}

func (k slotKey) scriptValue() lua.LValue {
	if k.upvalue != nil {
		return k.upvalue.Value()
	}
	return k.table.RawGet(k.key)
}

// slot is the undo's own copy of a variable or a field.
type slot struct {
	slotKey           // It locates the script's original.
	path       string // An example is "config.token".
	undoValue  lua.LValue
	isVariable bool // It is a global or an upvalue, and not a field of an ordinary table.
	// tracked means that later assignments by the script are copied to undoValue. updated means that this has happened.
	tracked, updated bool
	warned           bool // The user has had a warning about this slot.
}

func (s *session) globalKey(name string) slotKey {
	return slotKey{table: s.state.G.Global, key: lua.LString(name)}
}

// slotAt returns the slot for a key, and creates it with the current value if necessary. A new slot is tracked if it is
// empty, because the script has yet to fill it, or if it appears after the registration.
func (c *undoCapture) slotAt(key slotKey) *slot {
	if c.slots[key] == nil {
		// A capture gets its ID when undo.call registers it.
		afterRegistration := c.id != ""
		c.slots[key] = &slot{
			slotKey: key, undoValue: key.scriptValue(), isVariable: key.upvalue != nil || key.table == c.session.state.G.Global,
			tracked: afterRegistration || isEmpty(key.scriptValue()),
		}
	}
	return c.slots[key]
}

// capturedTable is a table that the undo function can reach, with a slot for each field.
type capturedTable struct {
	table *lua.LTable
	// The script may change table later. So the encoder gets emptyStandIn, and the contents come from fields.
	emptyStandIn *lua.LTable
	guest        map[string]Value // the guest that the table represents, or nil
	fields       []*slot
}

// captureTable returns the copy of a table, which it makes on the first call.
func (c *undoCapture) captureTable(t *lua.LTable) *capturedTable {
	if c.tables[t] != nil {
		return c.tables[t]
	}
	captured := &capturedTable{table: t, emptyStandIn: c.thread.CreateTable(0, 0)}
	if g, isGuest := c.session.guests[t]; isGuest {
		captured.guest = maps.Clone(g.Fields())
	} else {
		captured.emptyStandIn.Metatable = t.Metatable
	}
	for k, _ := t.Next(lua.LNil); k != lua.LNil; k, _ = t.Next(k) {
		captured.fields = append(captured.fields, c.slotAt(slotKey{table: t, key: k}))
	}
	c.tables[t] = captured
	return captured
}

// undoRecord is the JSON in the journal. Besides the variables, it has the inputs that let the preamble run as it did before.
type undoRecord struct {
	// Function has the function's upvalues. Globals alternates names and values.
	Function any   `json:"function,omitempty"`
	Globals  []any `json:"globals,omitempty"`
	// Modules alternates the names and values of the loaded modules, if the function uses require.
	Modules []any `json:"modules,omitempty"`
	// A string that may be secret is encoded as {"private": INDEX}. Private names its file on the controller, by INDEX.
	Private map[int]string `json:"private,omitempty"`
	// Lookups has what the script reads from the site: the result of each call of the Lua functions var() and hosts(), and
	// the fields of host objects that its code mentions.
	Lookups map[string]any `json:"lookups,omitempty"`
	Seed    string         `json:"seed"` // of the script's random numbers
	// Readings are the times that the preamble has read, and Now the script's time at the registration.
	Readings []float64 `json:"readings,omitempty"`
	Now      float64   `json:"now"`
}

// storedFunction alternates the names and values of a function's upvalues.
type storedFunction struct {
	Upvalues []any `json:"upvalues"`
}

// preambleMarker is stored in place of a value that the preamble recreates.
var preambleMarker = map[string]bool{"preamble": true}

// maxUndoRecord bounds a record, in bytes.
const maxUndoRecord = 256 << 10

// variablesText returns the text that is hashed into the undo's ID, so that the same function with other variables is another
// undo. It is "" if the function uses no variables.
//
// The text has only the index of a private string, and not its value. Two runs with different private strings would get the
// same ID, so the run's seed is added in that case.
func (c *undoCapture) variablesText() string {
	if len(c.usedSlots) == 0 {
		return ""
	}
	parts := append([]any{c.record.Function, c.record.Globals}, c.record.Modules...)
	if len(c.record.Private) > 0 {
		parts = append(parts, c.record.Seed)
	}
	data, _ := json.Marshal(parts) //nolint:errchkjson // the encoder has checked the values
	return string(data)
}

func (c *undoCapture) recordJSON() (string, error) {
	data, err := json.Marshal(c.record)
	if err == nil && len(data) > maxUndoRecord {
		err = fmt.Errorf("the variables used by the undo function %q are larger than %s", c.name, size(maxUndoRecord))
	}
	return string(data), err
}
