package lua

import (
	"fmt"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// An undo function is a Lua function that a script registers with undo.call to revert a change. It may run later in
// another process, so its variables are recorded. This file walks all that the function can reach, in this order, and
// writes it to undoCapture.record:
//
//  1. its upvalues, which are the outer local variables that it uses;
//  2. the globals that it reads;
//  3. the loaded modules, if it uses require;
//  4. the values that were assigned after the registration.
//
// Step 4 is last because of assignments such as `current = config`. A table is stored under the first name that reaches it.
// Secrets are not stored: the other process reruns the script's first lines, which set config.token but not current.token.
// So the table must be stored under config.
//
// A slot is one variable or table field, with the value that the undo gets. A path names it, such as "config.token".
// Each value goes to c.encoder, whose hook encodeSpecial calls encodeTable and encodeFunction for nested values.

// encodeVariables writes the values of the slots to the record. It adds a slot for each variable and field that has none.
// It is called again after assignments, so it first resets the record and reachedValues (c.functions, c.globals, c.postponed).
func (c *undoCapture) encodeVariables() (err error) {
	c.reachedValues = reachedValues{functions: map[*lua.LFunction]bool{}}
	c.encoder = &encoder{s: c.session, encodeHook: c.encodeSpecial}
	c.record.Globals, c.record.Modules = nil, nil
	c.record.Private = map[int]string{}                 // the files of strings that may be secret
	if f := c.session.undos.defined[c.name].f; !f.IsG { // IsG marks a function written in Go, which has no variables to record
		c.record.Function, err = c.encodeFunction("", f)
	}
	// Encoding a value can discover more globals and modules. The record has two entries for each: name and value.
	for err == nil {
		globalsDone, modulesDone := len(c.record.Globals)/2, len(c.record.Modules)/2
		switch {
		case globalsDone < len(c.globals):
			err = c.encodeGlobal(c.globals[globalsDone])
		case c.hasUnrecordedModule():
			err = c.encodeModule(c.session.undos.modules[modulesDone])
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
	stored, err := c.encodeSlot(name, c.slotAt(c.session.globalKey(name)))
	c.record.Globals = append(c.record.Globals, name, stored)
	return err
}

// encodeSlot returns a pointer to the encoded value. For a slot that was updated after the registration, the pointer's
// target is only filled in step 4.
func (c *undoCapture) encodeSlot(path string, entry *slot) (*any, error) {
	entry.path = path
	c.usedSlots = append(c.usedSlots, entry)
	stored := new(any)
	encode := func() (err error) {
		*stored, err = c.encoder.encode(path, entry.value)
		return err
	}
	if entry.updated {
		c.postponed = append(c.postponed, encode)
		return stored, nil
	}
	return stored, encode()
}

// encodeFunction encodes the upvalues of a function, and queues its globals for step 2. Its code is not recorded.
func (c *undoCapture) encodeFunction(path string, f *lua.LFunction) (any, error) {
	c.functions[f] = true
	stored := &storedFunction{Upvalues: []any{}}
	for _, name := range globalsOf(f.Proto) {
		c.usesRequire = c.usesRequire || name == "require"
		if !slices.Contains(c.globals, name) && !c.session.isLibrary(c.session.state.G.Global.RawGetString(name)) {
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
	encoded, err := c.encoder.encodeTable(path, t.shell)
	stored, isFirst := encoded.(*storedTable)
	if err != nil || !isFirst {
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

func (c *undoCapture) encodeField(path string, stored *storedTable, field *slot) error {
	value, err := c.encodeSlot(path, field)
	if err != nil || field.value == lua.LNil {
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
