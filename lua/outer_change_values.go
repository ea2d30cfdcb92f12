package lua

import (
	"cmp"
	"maps"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// A resume may skip a completed step(name, fn) only if fn modifies nothing outside itself. findOuterChange checks that in
// fn's source. This file is its model of values and tables: after `local t = {list = outer}`, the slot "list" of t holds
// outer, so `t.list[1] = 0` is reported as a change.

// referents is the set of tables and functions that an expression may refer to, as findOuterChange sees it without running
// the step. A lua.LValue or unknownOuter is from outside the step. The step's own values are represented by the code that
// creates them: *ast.TableExpr, sourceFunction, goResult and tableIterator.
type referents map[any]bool

type (
	// unknownOuter is a value from outside that cannot be inspected, such as a field that a metamethod computes.
	unknownOuter struct{}
	// goResult is the result of one of pxrun's functions, including the tables nested in it.
	goResult struct{ call ast.Expr }
	// tableIterator is the result of pairs(table).
	tableIterator struct{ table any }
	// sourceFunction is a function's source. within is the live closure that supplies its outer variables: the function itself
	// if it exists already, or else the one whose code contains it.
	sourceFunction struct {
		definition *ast.FunctionExpr
		within     *lua.LFunction
	}
)

func unionOf(sets ...referents) referents {
	all := referents{}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	return all
}

// referentList is a list of arguments or assigned values. rest stands for any further values from a final call or "...".
type referentList struct {
	first []referents
	rest  referents
}

func (l referentList) at(i int) referents {
	if i < len(l.first) {
		return l.first[i]
	}
	return l.rest
}

func (l referentList) from(i int) referentList {
	return referentList{l.first[min(i, len(l.first)):], l.rest}
}

func (l referentList) all() referents { return unionOf(unionOf(l.first...), l.rest) }

// valueSlot is a variable or a table field. owner is the variable's declaration in the source, or the table.
type valueSlot struct {
	owner any
	name  string
}

// The slots that have no name in Lua.
const (
	computedSlot  = "(computed)" // the fields whose key is not a literal string
	fieldsSlot    = "(fields)"   // all fields together
	keysSlot      = "(keys)"
	metatableSlot = "(metatable)"
	returnedSlot  = "(returned)"
	varargsSlot   = "(varargs)"
	raisedSlot    = "(raised)" // the arguments of error()
)

func fieldSlot(key ast.Expr) string {
	if text, ok := key.(*ast.StringExpr); ok {
		return cmp.Or(text.Value, computedSlot)
	}
	return computedSlot
}

// hold adds to the values that a slot may hold.
func (c *changeSearch) hold(slot valueSlot, values referents) {
	if all := unionOf(c.held[slot], values); len(all) > len(c.held[slot]) {
		c.held[slot] = all
		c.grown = true // the search is repeated until no slot grows
	}
}

// setField records an assignment to a field, and reports it if the table may be from outside.
func (c *changeSearch) setField(tables referents, name string, values referents) {
	for table := range tables {
		switch table.(type) {
		case lua.LValue, unknownOuter, tableIterator: // The second result of pairs(t) is t.
			c.reportChange()
		}
		c.hold(valueSlot{table, name}, values)
		if name != keysSlot && name != metatableSlot {
			c.hold(valueSlot{table, fieldsSlot}, values)
		}
	}
}

// field returns what table[name] may be, including what the tables inherit through __index.
func (c *changeSearch) field(tables referents, name string) referents {
	tables = unionOf(tables) // a copy, to which the loop adds the __index tables until there are no more
	values := c.addedStringFields(name)
	for known := 0; known < len(tables); {
		known = len(tables)
		for table := range maps.Clone(tables) {
			one := referents{table: true}
			maps.Copy(values, c.rawField(one, name))
			if t, isOuter := table.(*lua.LTable); isOuter && t.RawGetString(name) != lua.LNil {
				continue // Lua uses __index only for missing fields.
			}
			maps.Copy(tables, c.rawField(c.rawField(one, metatableSlot), "__index"))
		}
	}
	return values
}

// addedStringFields returns what the script has stored under a name in the table string. Every string inherits those
// fields, and any value may be a string.
func (c *changeSearch) addedStringFields(name string) referents {
	library := c.session.state.GetMetaField(lua.LString(""), "__index")
	fields := c.rawField(referents{library: true}, name)
	maps.DeleteFunc(fields, func(field any, _ bool) bool {
		f, _ := field.(*lua.LFunction)
		return strings.HasPrefix(c.session.builtinNames[f], "string.")
	})
	return fields
}

// rawField returns what table[name] may be without __index: what it was before the step, and what the step may assign.
func (c *changeSearch) rawField(tables referents, name string) referents {
	values := referents{}
	for table := range tables {
		switch t := table.(type) {
		case *lua.LTable:
			maps.Copy(values, c.outerField(t, name))
		case lua.LValue, unknownOuter, sourceFunction: // userdata, or a function that serves as __index
			values[unknownOuter{}] = true
		case tableIterator: // The second result of pairs(t) is t.
			c.reportChange()
		case goResult:
			values[t] = true
		}
		switch name {
		case keysSlot, metatableSlot:
			maps.Copy(values, c.held[valueSlot{table, name}])
		case computedSlot:
			// t[k] may read any field.
			maps.Copy(values, c.held[valueSlot{table, fieldsSlot}])
		default:
			// t.name may also have been assigned as t[k].
			maps.Copy(values, unionOf(c.held[valueSlot{table, name}], c.held[valueSlot{table, computedSlot}]))
		}
	}
	return values
}

// outerField reads a slot from a live table, which existed before the step.
func (c *changeSearch) outerField(t *lua.LTable, name string) referents {
	values := referents{}
	switch name {
	case metatableSlot:
		c.outerValue(t) // This checks the metamethods, also those of _G.
		return c.outerValue(t.Metatable)
	case keysSlot:
		t.ForEach(func(key, _ lua.LValue) { maps.Copy(values, c.outerValue(key)) })
	case computedSlot:
		t.ForEach(func(_, item lua.LValue) { maps.Copy(values, c.outerValue(item)) })
	default:
		return c.outerValue(t.RawGetString(name))
	}
	return values
}

// entries returns the keys and values of tables.
func (c *changeSearch) entries(tables referents) referents {
	return unionOf(c.rawField(tables, keysSlot), c.rawField(tables, computedSlot))
}

// outerValue converts a live value to referents, of which an immutable value has none. Merely using a table may call its
// metamethods, so they are checked here.
func (c *changeSearch) outerValue(value lua.LValue) referents {
	switch v := value.(type) {
	case *lua.LTable:
		if metatable, ok := v.Metatable.(*lua.LTable); ok {
			c.rejectMetamethods(metatable)
		}
		return referents{v: true}
	case *lua.LFunction, *lua.LUserData:
		return referents{v: true}
	}
	return nil
}

// rejectMetamethods reports a change if the script has put a function into a metatable. The search cannot tell when Lua
// calls a metamethod, nor with which arguments.
func (c *changeSearch) rejectMetamethods(metatable any) {
	if c.visited[metatable] {
		return
	}
	c.visited[metatable] = true
	for name := range strings.FieldsSeq("index newindex call tostring len eq lt le concat unm add sub mul div mod pow") {
		for method := range c.rawField(referents{metatable: true}, "__"+name) {
			f, _ := method.(*lua.LFunction)
			if hasLuaSource(method) || c.session.builtinNames[f] != "" { // pxrun's own metamethods have no name.
				c.reportChange()
			}
		}
	}
}
