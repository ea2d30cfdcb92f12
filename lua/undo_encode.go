package lua

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	lua "github.com/yuin/gopher-lua"
)

// An undo function is a Lua function that a script registers with undo.call to revert a change. It may run later in
// another process, so its variables are recorded. This file walks all values that the function can reach, and writes
// them to undoCapture.record.
//
// A slot is one variable or table field, with the value that the undo gets. A path names it, such as "config.token".
// Functions and secrets are stored only as a marker, because the other process recreates them by running the script's
// preamble (the code before the first call that may access a host or a server).

// encodeVariables writes the values of the slots to the record. It adds a slot for each variable and field that has none.
func (c *undoCapture) encodeVariables() (err error) {
	c.reachedValues = reachedValues{functions: map[*lua.LFunction]bool{}}
	c.encoder = &encoder{s: c.s, encodeHook: c.encodeSpecial}
	c.record.Globals, c.record.Modules = nil, nil
	c.record.Private = map[int]string{}
	if f := c.s.undos.defined[c.name].f; !f.IsG { // IsG marks a function written in Go, which has no variables to record
		c.record.Function, err = c.encodeFunction("", f)
	}
	// Encoding a value can discover more globals and modules. The record has two entries for each: name and value.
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

// encodeSlot returns a pointer to the encoded value, because an updated slot is encoded later (see postponed).
func (c *undoCapture) encodeSlot(path string, place *slot) (*any, error) {
	place.path = path
	c.usedSlots = append(c.usedSlots, place)
	stored := new(any)
	encode := func() (err error) {
		*stored, err = c.encoder.encode(path, place.value)
		return err
	}
	if place.updated {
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
		if slices.Contains(hiddenNames, name) { // a helper that pxrun has inserted into the script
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

func (c *undoCapture) encodeTable(path string, t *capturedTable) (any, error) {
	// The shell is an empty stand-in, for which the encoder assigns an ID, or returns a reference if it has seen it
	// before. The fields come from the slots, because the script may have changed the real table since.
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

// encodeSpecial is the encoder's hook for tables, functions, secrets, and strings that may be secrets. If done is
// false, the encoder handles the value in the ordinary way.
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
	// These values cannot be written to the journal, so the preamble must recreate them.
	needsPreamble := isFunction || isSecret(v) || c.s.isLibrary(v) || (isText && c.s.isSecretText(string(text)))
	if !needsPreamble && !isText {
		return nil, false, nil
	}
	if c.scanOnly { // this walk only collects what the preamble has made
		c.preamble[path] = v
	}
	madeByPreamble := c.preamble[path] == v
	isUnvisitedLuaFunction := isFunction && !f.IsG && !c.functions[f]
	switch {
	case madeByPreamble && isUnvisitedLuaFunction: // the preamble recreates its code, but not its variables
		stored, err = c.encodeFunction(path, f)
		return stored, true, err
	case madeByPreamble:
		// An ordinary string is recorded anyway, because the site may be edited before the undo runs.
		storeOnlyMarker := needsPreamble || looksSecret(path, string(text))
		return fromPreamble, storeOnlyMarker, nil
	case needsPreamble:
		return nil, true, fmt.Errorf("%s is a function or a secret: set it before the script first uses a host or a server", path)
	case looksSecret(path, string(text)) || c.s.isConfidential(string(text)):
		stored, err = c.encodePrivate(path, string(text))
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
	recorder, ok := s.environment().Undos.(undoRecorder)
	return secret.InText(text) || (ok && recorder.IsSecret(text))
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
