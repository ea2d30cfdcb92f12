package lua

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// After a crash, another process must run a script's undo function, and needs its variables: its upvalues (outer locals), the
// globals that it reads, the loaded modules if it uses require, and what the script assigns later (undo_tracking.go). Each
// variable and table field is copied to a slot, which a path such as "config.token" names. This file decides how each value is
// recorded:
//
//  1. A table of the script is recorded field by field.
//  2. A function, a library or a known secret cannot be stored. The preamble must have made it, and the journal gets
//     the preambleMarker.
//  3. A string that only looks secret gets that marker too if the preamble has made it. Otherwise it is stored in a
//     private file on the controller.
//  4. Anything else is written as it is.
//
// The same walk serves two purposes. When the preamble (see undoState) ends, a scan notes which values it has created
// (noteRecreatable). At undo.call, a capture records the variables, with a marker in place of each of those values (captureUndo).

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

// encodeVariables fills the record. It starts afresh each time, because it is called again after assignments.
func (c *undoCapture) encodeVariables() error {
	c.reachedValues = reachedValues{functions: map[*lua.LFunction]bool{}} // also empties the queues c.globals and c.postponed
	c.encoder = &encoder{s: c.session, encodeHook: c.encodeSpecial}
	c.record.Globals, c.record.Modules = nil, nil
	c.record.Private = map[int]string{}

	var err error
	if f := c.session.undos.defined[c.name].f; !f.IsG { // IsG marks a function written in Go, which has no variables to record
		c.record.Function, err = c.encodeFunction("", f)
	}
	if err == nil {
		err = c.encodeQueued()
	}
	if err != nil {
		return fmt.Errorf("the undo function %q uses a value that cannot be recorded: %w", c.name, err)
	}
	return nil
}

// encodeFunction encodes the upvalues of a function, and queues its globals. Its code is not recorded.
func (c *undoCapture) encodeFunction(path string, f *lua.LFunction) (any, error) {
	c.functions[f] = true
	c.queueGlobalsOf(f)
	stored := &storedFunction{Upvalues: []any{}}
	for i, name := range f.Proto.DbgUpvalues {
		if slices.Contains(hiddenNames, name) { // a helper that pxrun has inserted into the script
			continue
		}
		c.usesRequire = c.usesRequire || name == "require"
		upvalue := c.slotAt(slotKey{upvalue: f.Upvalues[i]})
		value, err := c.encodeSlot(fieldPath(path, lua.LString(name)), upvalue)
		if err != nil {
			return nil, err
		}
		stored.Upvalues = append(stored.Upvalues, name, value)
	}
	return stored, nil
}

func (c *undoCapture) queueGlobalsOf(f *lua.LFunction) {
	for _, name := range globalsOf(f.Proto) {
		c.usesRequire = c.usesRequire || name == "require"
		if !slices.Contains(c.globals, name) && !c.session.isLibrary(c.session.state.G.Global.RawGetString(name)) {
			c.globals = append(c.globals, name)
		}
	}
}

// encodeQueued performs steps 2 to 4. They share one loop, because any value may contain a function that queues more work.
func (c *undoCapture) encodeQueued() (err error) {
	nextGlobal, nextModule := 0, 0
	for err == nil {
		switch {
		case nextGlobal < len(c.globals):
			err = c.encodeGlobal(c.globals[nextGlobal])
			nextGlobal++
		case c.hasUnrecordedModule():
			err = c.encodeModule(c.session.undos.modules[nextModule])
			nextModule++
		case len(c.postponed) > 0:
			err = c.postponed[0]()
			c.postponed = c.postponed[1:]
		default:
			return nil
		}
	}
	return err
}

func (c *undoCapture) encodeGlobal(name string) error {
	stored, err := c.encodeSlot(name, c.slotAt(c.session.globalKey(name)))
	c.record.Globals = append(c.record.Globals, name, stored)
	return err
}

// encodeSlot returns a pointer to the encoded value of a slot. If the script has updated the slot after the registration, the
// value behind the pointer is only filled in at step 4.
//
// Updated slots come last so that a table keeps its original path: it is stored under the first path that reaches it.
// The path matters because secrets are not stored. The other process reruns the script's first lines, and takes each secret
// from its path:
//
//	config = {token = ...}  -- This is among the first lines, so the other process finds config.token.
//	current = config        -- This comes after the registration, so it would not find current.token.
func (c *undoCapture) encodeSlot(path string, entry *slot) (*any, error) {
	entry.path = path
	c.usedSlots = append(c.usedSlots, entry)
	stored := new(any)
	encode := func() (err error) {
		*stored, err = c.encoder.encode(path, entry.undoValue)
		return err
	}
	if entry.updated {
		c.postponed = append(c.postponed, encode)
		return stored, nil
	}
	return stored, encode()
}

// encodeTable encodes a table from its slots, because the script may have changed the real table since the registration.
func (c *undoCapture) encodeTable(path string, t *capturedTable) (any, error) {
	// The encoder gets an empty table in place of the real one. The first time, it returns an empty storedTable, which is
	// filled below. If the same table is reached again, it returns a reference to that storedTable.
	encoded, err := c.encoder.encodeTable(path, t.emptyStandIn)
	stored, isFirstTime := encoded.(*storedTable)
	if err != nil || !isFirstTime {
		return encoded, err
	}
	c.usedTables = append(c.usedTables, t)
	stored.List = c.session.emptyLists[t.table] // distinguishes [] from {}
	stored.Guest = t.guest
	c.encoder.depth++
	defer func() { c.encoder.depth-- }()
	for _, field := range t.fields {
		if err := c.encodeField(fieldPath(path, field.key), stored, field); err != nil {
			return nil, err
		}
	}
	return stored, nil
}

// encodeField adds the fields with the keys 1, 2, 3 and so on to stored.Items, and all others to stored.Pairs.
func (c *undoCapture) encodeField(path string, stored *storedTable, field *slot) error {
	value, err := c.encodeSlot(path, field)
	if err != nil || field.undoValue == lua.LNil {
		return err
	}
	if continuesList := field.key == lua.LNumber(len(stored.Items)+1); continuesList {
		stored.Items = append(stored.Items, value)
		return nil
	}
	key, err := c.encoder.encode(path+keySuffix, field.key)
	stored.Pairs = append(stored.Pairs, key, value)
	return err
}

// encodeSpecial is the encoder's hook. path names the value, such as "config.token". If done is false, the encoder
// writes the value to the journal as it is.
func (c *undoCapture) encodeSpecial(path string, v lua.LValue) (stored any, done bool, err error) {
	if t, isTable := v.(*lua.LTable); isTable && !c.session.isLibrary(t) {
		stored, err = c.encodeScriptTable(path, t)
		return stored, true, err
	}
	text, isText := v.(lua.LString)
	_, isFunction := v.(*lua.LFunction)
	unstorable := isFunction || isSecret(v) || c.session.isLibrary(v) || (isText && c.session.isSecretText(string(text)))
	if !unstorable && !isText {
		// Rule 4 applies, as to a number or a boolean.
		return nil, false, nil
	}
	if c.scanOnly {
		c.recreatable[path] = v
	}
	if unstorable {
		stored, err = c.encodeUnstorable(path, v)
		return stored, true, err
	}
	return c.encodeIfSuspect(path, string(text))
}

// encodeScriptTable applies rule 1.
func (c *undoCapture) encodeScriptTable(path string, t *lua.LTable) (any, error) {
	if !c.scanOnly {
		// In a plan, the result of a call may be a placeholder that gets its fields on first use. Recording it is such a use.
		c.session.resolvePlaceholder(c.thread, t, "")
	}
	return c.encodeTable(path, c.captureTable(t))
}

// encodeUnstorable applies rule 2.
func (c *undoCapture) encodeUnstorable(path string, v lua.LValue) (any, error) {
	if madeByPreamble := c.recreatable[path] == v; !madeByPreamble {
		return nil, fmt.Errorf("%s is a function or a secret: set it before the script first uses a host or a server", path)
	}
	if f, isFunction := v.(*lua.LFunction); isFunction {
		writtenInGo, visited := f.IsG, c.functions[f]
		if !writtenInGo && !visited { // the preamble recreates its code, but not its variables
			return c.encodeFunction(path, f)
		}
	}
	return preambleMarker, nil
}

// encodeIfSuspect applies rule 3. It leaves a harmless string to the encoder.
func (c *undoCapture) encodeIfSuspect(path, text string) (stored any, done bool, err error) {
	madeByPreamble := c.recreatable[path] == lua.LString(text)
	switch {
	case madeByPreamble && looksSecret(path, text):
		return preambleMarker, true, nil
	case madeByPreamble: // it is recorded anyway, because the site may be edited before the undo runs
		return nil, false, nil
	case looksSecret(path, text) || c.session.isConfidential(text):
		stored, err = c.encodePrivate(path, text)
		return stored, true, err
	}
	return nil, false, nil
}

// isLibrary reports whether a value is one of Lua's or pxrun's functions, or a table of them.
func (s *session) isLibrary(v lua.LValue) bool {
	t, isTable := v.(*lua.LTable)
	if !isTable {
		f, isFunction := v.(*lua.LFunction)
		return isFunction && f.IsG
	}
	functions, others := 0, 0
	t.ForEach(func(_, field lua.LValue) {
		if f, isFunction := field.(*lua.LFunction); isFunction && f.IsG {
			functions++
		} else if field.Type() != lua.LTNumber { // a library may have constants, such as math.pi
			others++
		}
	})
	return t == s.state.G.Global || t == s.guestMeta || (functions > 0 && others == 0)
}

func (s *session) isSecretText(text string) bool {
	recorder, ok := s.environment().Undos.(undo.Recorder)
	return secret.InText(text) || (ok && recorder.IsSecret(text))
}

// looksSecret reports whether a text may be a secret, by the name of its variable or as the address of a webhook.
func looksSecret(path, text string) bool {
	if isTableKey := strings.HasSuffix(path, keySuffix); isTableKey {
		return false
	}
	name := path[strings.LastIndex(path, ".")+1:]
	isURL := strings.Contains(text, "://")
	return secret.ByName(name, text) || strings.EqualFold(name, "authorization") || (isURL && secret.LooksRandom(text))
}
