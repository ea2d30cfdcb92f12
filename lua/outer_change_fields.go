package lua

import (
	"maps"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// findOuterChange reads the source of a Lua step to find out whether the step may modify anything outside itself. This file
// handles the fields of tables. For `t.list[1] = 0`, field finds the tables that t.list may be, and setField reports a change
// if one of them existed before the step. Where the search cannot follow a value, it reports a change too, to be safe.
//
// The step is not executed, so each expression has a set of possible values, its referents. A referent of type lua.LValue or
// unknownOuter is from outside the step. t.list may be any of these:
//
//  1. the value that the field had before the step (initialField);
//  2. a value that the step assigns to the field (assignedField);
//  3. either of these in a table from which t inherits through __index (field).
//
// c.slots has the values that the step assigns, by table and field name. Four special names are treated like fields:
//
//	unknownKeySlot  t[k] with an unknown k
//	allFieldsSlot   everything that is assigned to any field of t
//	keysSlot        the keys of t
//	metatableSlot   the metatable of t

// setField notes the assignment table[name] = value, and reports it if the table may be from outside.
func (c *changeSearch) setField(tables referents, name string, values referents) {
	for table := range tables {
		switch table.(type) {
		case lua.LValue, unknownOuter:
			c.reportChange()
		case tableIterator: // after `local _, u = pairs(t)`, u is t, which the search does not follow
			c.reportChange()
		}
		c.addToSlot(valueSlot{table, name}, values)
		if name != keysSlot && name != metatableSlot {
			c.addToSlot(valueSlot{table, allFieldsSlot}, values)
		}
	}
}

// field returns what table[name] may be, including what the tables inherit through __index.
func (c *changeSearch) field(tables referents, name string) referents {
	tables = unionOf(tables) // This makes a copy.
	values := c.addedStringFields(name)
	// Each round adds the tables from which the present ones inherit. The loop ends when a round has added none.
	for countBefore := 0; countBefore < len(tables); {
		countBefore = len(tables)
		for table := range maps.Clone(tables) {
			one := referents{table: true}
			maps.Copy(values, c.rawField(one, name))
			if t, isOuter := table.(*lua.LTable); isOuter && t.RawGetString(name) != lua.LNil {
				continue // Lua uses __index only for missing fields.
			}
			metatables := c.rawField(one, metatableSlot)
			maps.Copy(tables, c.rawField(metatables, "__index"))
		}
	}
	return values
}

// addedStringFields finds a function that the script has added to the string library, as with `function string.trim(s)`.
// Any x in x:trim() may be a string, and would then have that field. The library's own functions are left out.
func (c *changeSearch) addedStringFields(name string) referents {
	library := c.session.state.GetMetaField(lua.LString(""), "__index")
	fields := c.rawField(referents{library: true}, name)
	maps.DeleteFunc(fields, func(field any, _ bool) bool {
		f, _ := field.(*lua.LFunction)
		return strings.HasPrefix(c.session.builtinNames[f], "string.")
	})
	return fields
}

// entries returns the keys and values of tables.
func (c *changeSearch) entries(tables referents) referents {
	return unionOf(c.rawField(tables, keysSlot), c.rawField(tables, unknownKeySlot))
}

// rawField returns what table[name] may be without __index.
func (c *changeSearch) rawField(tables referents, name string) referents {
	values := referents{}
	for table := range tables {
		maps.Copy(values, c.initialField(table, name))
		maps.Copy(values, c.assignedField(table, name))
	}
	return values
}

// initialField returns what table[name] may be before the step assigns to it.
func (c *changeSearch) initialField(table any, name string) referents {
	switch t := table.(type) {
	case *lua.LTable:
		return c.outerField(t, name)
	case lua.LValue, unknownOuter, sourceFunction: // userdata, or a function that serves as __index, can yield anything
		return referents{unknownOuter{}: true}
	case goResult: // the result of one of pxrun's functions also stands for the tables nested in it
		return referents{t: true}
	case tableIterator: // not followed, as in setField
		c.reportChange()
	}
	return nil
}

// assignedField returns what the step may assign to table[name].
func (c *changeSearch) assignedField(table any, name string) referents {
	switch name {
	case keysSlot, metatableSlot:
		return c.slots[valueSlot{table, name}]
	case unknownKeySlot: // t[k] may read any field
		return c.slots[valueSlot{table, allFieldsSlot}]
	default: // t.name may also have been assigned as t[k]
		return unionOf(c.slots[valueSlot{table, name}], c.slots[valueSlot{table, unknownKeySlot}])
	}
}

// outerField reads a field of a table that existed before the step.
func (c *changeSearch) outerField(t *lua.LTable, name string) referents {
	values := referents{}
	switch name {
	case metatableSlot:
		// outerValue checks the metamethods of most tables, but the table of globals gets here without passing through it.
		if metatable, ok := t.Metatable.(*lua.LTable); ok {
			c.reportScriptMetamethods(metatable)
		}
		return c.outerValue(t.Metatable)
	case keysSlot:
		t.ForEach(func(key, _ lua.LValue) { maps.Copy(values, c.outerValue(key)) })
	case unknownKeySlot:
		t.ForEach(func(_, item lua.LValue) { maps.Copy(values, c.outerValue(item)) })
	default:
		return c.outerValue(t.RawGetString(name))
	}
	return values
}

// outerValue returns a set with an existing value, or an empty set if the value cannot be modified. Merely using a table may
// call its metamethods, so they are checked here.
func (c *changeSearch) outerValue(value lua.LValue) referents {
	switch v := value.(type) {
	case *lua.LTable:
		if metatable, ok := v.Metatable.(*lua.LTable); ok {
			c.reportScriptMetamethods(metatable)
		}
		return referents{v: true}
	case *lua.LFunction, *lua.LUserData:
		return referents{v: true}
	}
	return nil
}

// reportScriptMetamethods reports a change if the script has put a function into a metatable. The search cannot tell when Lua
// calls a metamethod, nor with which arguments.
func (c *changeSearch) reportScriptMetamethods(metatable any) {
	if c.visited[metatable] {
		return
	}
	c.visited[metatable] = true
	for name := range strings.FieldsSeq("index newindex call tostring len eq lt le concat unm add sub mul div mod pow") {
		for method := range c.rawField(referents{metatable: true}, "__"+name) {
			// A script can install its own function or a built-in one, such as table.insert. The metamethods that pxrun
			// installs are neither.
			f, _ := method.(*lua.LFunction)
			if hasLuaSource(method) || c.session.builtinNames[f] != "" {
				c.reportChange()
			}
		}
	}
}
