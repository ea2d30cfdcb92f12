package lua

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	lua "github.com/yuin/gopher-lua"
)

// An undo function may run later in another process, so this file records the variables that the function uses.
// Functions and secrets are not recorded. They are recreated by running the script's preamble again: the code before
// the first call that may access a host or a server.

// undoRecord is what a function of undo.define needs from its run.
type undoRecord struct {
	// Function has the function's upvalues. Globals alternates names and values.
	Function any   `json:"function,omitempty"`
	Globals  []any `json:"globals,omitempty"`
	// Modules alternates the names and values of the loaded modules, if the function uses require.
	Modules []any `json:"modules,omitempty"`
	// Private names the file on the controller for each {"private": INDEX}.
	Private map[int]string `json:"private,omitempty"`
	// Lookups are the results of var and hosts by their arguments, and the fields of hosts.
	Lookups map[string]any `json:"lookups,omitempty"`
	Seed    string         `json:"seed"`
	// Readings are the times that the preamble has read, and Now the script's time at the registration.
	Readings []float64 `json:"readings,omitempty"`
	Now      float64   `json:"now"`
}

// storedFunction alternates the names and values of a function's upvalues.
type storedFunction struct {
	Upvalues []any `json:"upvalues"`
}

// fromPreamble stands for a value that the preamble makes again.
var fromPreamble = map[string]bool{"preamble": true}

// maxUndoRecord bounds a record, in bytes.
const maxUndoRecord = 256 << 10

// undoCapture is the record of one undo, together with the places that its values come from.
type undoCapture struct {
	s       *session
	l       *lua.LState
	encoder *encoder
	record  undoRecord
	name    string
	trackingState

	// preamble has the functions, secrets and texts by their paths, as they were at the end of the preamble.
	preamble map[string]lua.LValue
	// scanOnly says that the capture only serves to fill preamble and slots.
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
	// postponed encodes the values that were set after the registration. They come last, so that a table which they
	// share with another variable is stored where the preamble has its functions and secrets.
	postponed []func() error
}

// slotKey identifies an upvalue, or else a field of a table. A global variable is such a field.
type slotKey struct {
	upvalue *lua.Upvalue
	table   *lua.LTable
	key     lua.LValue
}

func (k slotKey) read() lua.LValue {
	if k.upvalue != nil {
		return k.upvalue.Value()
	}
	return k.table.RawGet(k.key)
}

// slot is a variable or a field, with the value that the undo gets.
type slot struct {
	slotKey
	path       string
	value      lua.LValue
	isVariable bool
	// tracked means that later assignments by the script are copied to value. updated means that this has happened.
	tracked, updated bool
	warned           bool
}

type capturedTable struct {
	table *lua.LTable
	// shell stands for the table in the encoder. It has no fields.
	shell  *lua.LTable
	guest  map[string]Value
	fields []*slot
}

func (s *session) newCapture(l *lua.LState, name string, preamble map[string]lua.LValue) *undoCapture {
	return &undoCapture{s: s, l: l, name: name, preamble: preamble, slots: map[slotKey]*slot{}, tables: map[*lua.LTable]*capturedTable{}}
}

// scanUndoVariables finds the variables that the named undo function can currently reach, without recording them.
func (s *session) scanUndoVariables(l *lua.LState, name string) *undoCapture {
	c := s.newCapture(l, name, map[string]lua.LValue{})
	c.scanOnly = true
	_ = c.encodeVariables() // the registration reports what is wrong
	return c
}

// notePreamble remembers what the functions of undo.define can reach when the preamble ends.
func (s *session) notePreamble(l *lua.LState) {
	s.undos.preambles = map[string]map[string]lua.LValue{}
	for name := range s.undos.defined {
		s.undos.preambles[name] = s.scanUndoVariables(l, name).preamble
	}
}

// captureUndo records what a function needs at the time of its registration.
func (s *session) captureUndo(l *lua.LState, name string) (*undoCapture, error) {
	c := s.newCapture(l, name, s.undos.preambles[name])
	if err := c.encodeVariables(); err != nil {
		return nil, err
	}
	c.captureLookups()
	c.record.Seed = strconv.FormatUint(s.call.Seed, 10)
	c.record.Readings = s.undos.clockReadings
	c.record.Now = s.undos.lastReading
	if c.record.Now == 0 {
		c.record.Now = float64(s.environment().Now().UnixMilli()) / 1000
	}
	return c, nil
}

// encodeVariables writes the values of the slots to the record. It adds a slot for each variable and field that has none.
func (c *undoCapture) encodeVariables() (err error) {
	c.reachedValues = reachedValues{functions: map[*lua.LFunction]bool{}}
	c.encoder = &encoder{s: c.s, encodeHook: c.encodeSpecial}
	c.record.Globals, c.record.Modules = nil, nil
	c.record.Private = map[int]string{}
	if f := c.s.undos.defined[c.name].f; !f.IsG {
		c.record.Function, err = c.encodeFunction("", f)
	}
	for err == nil {
		switch {
		case len(c.record.Globals)/2 < len(c.globals):
			err = c.encodeGlobal(c.globals[len(c.record.Globals)/2])
		case c.hasUnrecordedModule():
			err = c.encodeModule(c.s.undos.modules[len(c.record.Modules)/2])
		case len(c.postponed) > 0:
			err = c.postponed[0]()
			c.postponed = c.postponed[1:]
		default:
			return nil
		}
	}
	return fmt.Errorf("the undo function %q uses a value that cannot be recorded: %w", c.name, err)
}

func (c *undoCapture) encodeGlobal(name string) error {
	stored, err := c.encodeSlot(name, c.slotAt(c.s.globalKey(name)))
	c.record.Globals = append(c.record.Globals, name, stored)
	return err
}

func (s *session) globalKey(name string) slotKey {
	return slotKey{table: s.state.G.Global, key: lua.LString(name)}
}

func (c *undoCapture) slotAt(key slotKey) *slot {
	if c.slots[key] == nil {
		c.slots[key] = &slot{
			slotKey: key, value: key.read(), isVariable: key.upvalue != nil || key.table == c.s.state.G.Global,
			tracked: c.id != "" || isEmpty(key.read()),
		}
	}
	return c.slots[key]
}

func (c *undoCapture) encodeSlot(path string, at *slot) (*any, error) {
	at.path = path
	c.usedSlots = append(c.usedSlots, at)
	stored := new(any)
	encode := func() (err error) {
		*stored, err = c.encoder.encode(path, at.value)
		return err
	}
	if at.updated {
		c.postponed = append(c.postponed, encode)
		return stored, nil
	}
	return stored, encode()
}

func (c *undoCapture) encodeFunction(path string, f *lua.LFunction) (any, error) {
	c.functions[f] = true
	stored := &storedFunction{Upvalues: []any{}}
	for _, name := range globalsOf(f.Proto) {
		c.usesRequire = c.usesRequire || name == "require"
		if !slices.Contains(c.globals, name) && !c.s.isLibrary(c.s.state.G.Global.RawGetString(name)) {
			c.globals = append(c.globals, name)
		}
	}
	for i, name := range f.Proto.DbgUpvalues {
		if slices.Contains(hiddenNames, name) {
			continue
		}
		c.usesRequire = c.usesRequire || name == "require"
		value, err := c.encodeSlot(fieldPath(path, lua.LString(name)), c.slotAt(slotKey{upvalue: f.Upvalues[i]}))
		if err != nil {
			return nil, err
		}
		stored.Upvalues = append(stored.Upvalues, name, value)
	}
	return stored, nil
}

func (c *undoCapture) captureTable(t *lua.LTable) *capturedTable {
	if c.tables[t] != nil {
		return c.tables[t]
	}
	captured := &capturedTable{table: t, shell: c.l.CreateTable(0, 0)}
	if g, isGuest := c.s.guests[t]; isGuest {
		captured.guest = maps.Clone(g.Fields())
	} else {
		captured.shell.Metatable = t.Metatable
	}
	for k, _ := t.Next(lua.LNil); k != lua.LNil; k, _ = t.Next(k) {
		captured.fields = append(captured.fields, c.slotAt(slotKey{table: t, key: k}))
	}
	c.tables[t] = captured
	return captured
}

func (c *undoCapture) encodeTable(path string, t *capturedTable) (any, error) {
	shell, err := c.encoder.encodeTable(path, t.shell)
	stored, isFirst := shell.(*storedTable)
	if err != nil || !isFirst {
		return shell, err
	}
	c.usedTables = append(c.usedTables, t)
	stored.List, stored.Guest = c.s.emptyLists[t.table], t.guest
	c.encoder.depth++
	defer func() { c.encoder.depth-- }()
	for _, field := range t.fields {
		if err := c.encodeField(fieldPath(path, field.key), stored, field); err != nil {
			return nil, err
		}
	}
	return stored, nil
}

func (c *undoCapture) encodeField(path string, stored *storedTable, field *slot) error {
	value, err := c.encodeSlot(path, field)
	if err != nil || field.value == lua.LNil {
		return err
	}
	if field.key == lua.LNumber(len(stored.Items)+1) {
		stored.Items = append(stored.Items, value)
		return nil
	}
	key, err := c.encoder.encode(path+keySuffix, field.key)
	stored.Pairs = append(stored.Pairs, key, value)
	return err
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
		} else if field.Type() != lua.LTNumber {
			others++
		}
	})
	return t == s.state.G.Global || t == s.guestMeta || (functions > 0 && others == 0)
}

// encodeSpecial encodes tables, functions, secrets, and texts that may be secrets.
func (c *undoCapture) encodeSpecial(path string, v lua.LValue) (stored any, done bool, err error) {
	if t, isTable := v.(*lua.LTable); isTable && !c.s.isLibrary(t) {
		if !c.scanOnly {
			c.s.resolvePlaceholder(c.l, t, "")
		}
		stored, err = c.encodeTable(path, c.captureTable(t))
		return stored, true, err
	}
	text, isText := v.(lua.LString)
	f, isFunction := v.(*lua.LFunction)
	required := isFunction || isSecret(v) || c.s.isLibrary(v) || (isText && c.s.isSecretText(string(text)))
	if !required && !isText {
		return nil, false, nil
	}
	if c.scanOnly {
		c.preamble[path] = v
	}
	switch {
	case c.preamble[path] == v && isFunction && !f.IsG && !c.functions[f]:
		stored, err = c.encodeFunction(path, f)
		return stored, true, err
	case c.preamble[path] == v:
		return fromPreamble, required || looksSecret(path, string(text)), nil
	case required:
		return nil, true, fmt.Errorf("%s is a function or a secret: set it before the script first uses a host or a server", path)
	case looksSecret(path, string(text)) || c.s.isConfidential(string(text)):
		stored, err = c.encodePrivate(path, string(text))
		return stored, true, err
	}
	return nil, false, nil
}

func (s *session) isSecretText(text string) bool {
	keeper, ok := s.environment().Undos.(undoRecorder)
	return secret.InText(text) || (ok && keeper.IsSecret(text))
}

// looksSecret reports whether a text may be a secret, by the name of its variable or as the address of a webhook.
func looksSecret(path, text string) bool {
	if strings.HasSuffix(path, keySuffix) {
		return false
	}
	name := path[strings.LastIndex(path, ".")+1:]
	isURL := strings.Contains(text, "://")
	return secret.ByName(name, text) || strings.EqualFold(name, "authorization") || (isURL && secret.LooksRandom(text))
}

// variablesText identifies the recorded variables; "" if the function uses none.
func (c *undoCapture) variablesText() string {
	if len(c.usedSlots) == 0 {
		return ""
	}
	parts := append([]any{c.record.Function, c.record.Globals}, c.record.Modules...)
	if len(c.record.Private) > 0 { // the same index means another text in another run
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
