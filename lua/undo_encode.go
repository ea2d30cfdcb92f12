package lua

import (
	"fmt"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// A script can register a function that reverts a change, such as `function() guest:start() end`. This undo function may run
// later in another process, which needs the value of guest. This file writes all such values to c.record, in four steps:
//
//  1. the function's upvalues, which are the outer local variables that it uses;
//  2. the globals that it reads;
//  3. the loaded modules, if it uses require;
//  4. the values that the script has assigned after the registration (see encodeSlot).
//
// The values are taken from slots. A slot is the undo's own copy of one variable or table field, and a path such as
// "config.token" names it. The walk is recursive: c.encoder calls encodeFunction and encodeTable for nested values.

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
