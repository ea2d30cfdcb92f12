package lua

import (
	"maps"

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
//  3. either of these in a table from which t inherits through __index (inheritedField).
//
// c.slots has the values that the step assigns, by table and field name. Four special names are treated like fields:
//
//	unknownKeySlot  t[k] with an unknown k
//	allFieldsSlot   everything that is assigned to any field of t
//	keysSlot        the keys of t
//	metatableSlot   the metatable of t

// setField notes the assignment table[name] = value, and reports it if the table may be from outside. A resume cannot replay a
// write to a table that wait() has shared between parallel items, so such tables are marked as setByWait and reported separately.
func (c *changeSearch) setField(tables referents, name string, values referents) {
	if countOuterTables(tables) > 0 && isSharedField(tables, name, values) {
		values = c.markIfInWait(values)
	}
	for table := range tables {
		switch table.(type) {
		case *lua.LFunction: // A function has no fields, so Lua raises an error.
			continue
		case lua.LValue, unknownOuter:
			c.reportChange()
		case setByWait:
			c.reportWaitAlias()
		}
		c.addToSlot(valueSlot{table, name}, values)
		if name != keysSlot && name != metatableSlot {
			c.addToSlot(valueSlot{table, allFieldsSlot}, values)
		}
	}
}

// field returns what x[name] may be. Strings have no referents, so any x may also be a string, whose fields are those of the
// string library.
func (c *changeSearch) field(x referents, name string) referents {
	stringLibrary := c.session.state.GetMetaField(lua.LString(""), "__index")
	return c.inheritedField(unionOf(x, c.outerValue(stringLibrary)), name)
}

// inheritedField returns what table[name] may be, including what the tables inherit through __index.
func (c *changeSearch) inheritedField(tables referents, name string) referents {
	values, searched := referents{}, referents{}
	for len(tables) > 0 { // Each round continues with the tables from which the present ones inherit.
		maps.Copy(values, c.rawField(tables, name))
		maps.Copy(searched, tables)
		metatables := c.rawField(mayLackField(tables, name), metatableSlot)
		tables = c.rawField(metatables, "__index")
		maps.DeleteFunc(tables, func(table any, _ bool) bool { return searched[table] })
	}
	return values
}

// mayLackField omits the tables that are known to have a field. Lua uses __index only for the others.
func mayLackField(tables referents, name string) referents {
	lacking := referents{}
	for table := range tables {
		t, isOuter := table.(*lua.LTable)
		if hasField := isOuter && name != unknownKeySlot && t.RawGetString(name) != lua.LNil; !hasField {
			lacking[table] = true
		}
	}
	return lacking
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
	case *lua.LFunction:
		if c.session.isOwnIndex(t) { // It computes fields, such as the methods of a guest.
			return referents{unknownOuter{}: true}
		}
	case *lua.LUserData, unknownOuter:
		return referents{unknownOuter{}: true}
	case goResult, setByWait: // A result of a Go function, or a value from wait(), also stands for the tables inside it.
		return referents{t: true}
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
		c.checkMetatableOf(v)
		return referents{v: true}
	case *lua.LFunction, *lua.LUserData:
		return referents{v: true}
	}
	return nil
}
