package lua

import (
	"maps"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// findOuterChange searches the source of a Lua step for modifications of outer variables and tables, without running it.
// Functions that are written in Go have no Lua source, so this file states what they modify, call and return. For example,
// table.insert(t, v) counts as t[?] = v.
//
// In place of a value, the search has "referents": the set of tables and functions that an expression may refer to.
//   - c.setField(tables, slot, values) stands for an assignment, and reports it if a table may be from outside the step.
//   - c.entries(tables) returns all their keys and values.
//   - c.rawField(tables, name) returns the values of one field.
//   - unknownOuter is a value from outside the step that cannot be inspected.
//   - site is the call in the source, and goResult{site} stands for any new table that this call returns.

// callBuiltin describes the Go functions that modify their arguments, or return existing tables.
func (c *changeSearch) callBuiltin(site ast.Expr, name string, args referentList) referents {
	first, others := args.at(0), args.from(1).all()
	switch name {
	case "table.insert":
		c.setField(first, unknownKeySlot, others)
		return nil
	case "rawset":
		c.setField(first, keysSlot, args.at(1))
		c.setField(first, unknownKeySlot, args.at(2))
		return first
	case "table.remove", "table.sort":
		c.setField(first, unknownKeySlot, nil) // modifies the table, but stores nothing new
		c.callBack(others, c.entries(first))   // the comparison function
		return c.entries(first)
	case "setmetatable":
		c.setField(first, metatableSlot, others)
		for metatable := range others {
			c.reportScriptMetamethods(metatable)
		}
		// With __newindex = t, any later assignment may go to t, so t counts as modified from here on.
		redirectedTo := c.rawField(others, "__newindex")
		c.setField(redirectedTo, unknownKeySlot, nil)
		return first
	case "getmetatable":
		c.reportChange() // The result may be a shared metatable, or any value of its field __metatable.
		return nil
	case "pairs", "ipairs":
		return iteratorsOf(first)
	case "next", "rawget", "unpack", "table.unpack":
		return c.entries(first)
	case "select", "assert":
		return args.all()
	case "error": // any pcall may return the raised value
		c.addToSlot(valueSlot{name: raisedSlot}, first)
		return nil
	case "pcall", "xpcall":
		return c.callProtected(site, name, args)
	case "require":
		return c.requiredValue(site)
	case "parallel": // calls a function for each item, or the items themselves, and returns a new list of the results
		list := referents{goResult{site}: true}
		functions := unionOf(others, c.entries(first))
		results := c.callBack(functions, c.entries(first))
		c.setField(list, unknownKeySlot, results)
		return list
	}
	if strings.HasPrefix(name, "list.") {
		return c.callListFunction(site, name, args)
	}
	return c.callGo(site, args)
}

// callListFunction describes functions such as list.filter(items, by). They return a new table, but do not copy the items.
func (c *changeSearch) callListFunction(site ast.Expr, name string, args referentList) referents {
	items := c.entries(args.at(0))
	contents := c.callBack(args.at(1), items)
	if mayNameField := !hasFunctionLiteral(site); mayNameField { // as in list.map(guests, "tags")
		contents = unionOf(contents, c.field(items, unknownKeySlot))
	}
	if name != "list.map" {
		contents = unionOf(contents, items)
	}
	result := referents{goResult{site}: true}
	c.setField(result, keysSlot, contents)
	c.setField(result, unknownKeySlot, contents)
	return result
}

// hasFunctionLiteral reports whether a call has the form f(items, function() ... end).
func hasFunctionLiteral(site ast.Expr) bool {
	call, ok := site.(*ast.FuncCallExpr)
	return ok && len(call.Args) == 2 && is[*ast.FunctionExpr](call.Args[1])
}

// callGo describes any other Go function. It may call the functions in its arguments, at any depth, and returns new tables
// or the results of those functions.
func (c *changeSearch) callGo(site ast.Expr, args referentList) referents {
	reached := args.all()
	for known := 0; known < len(reached); { // adds nested values until there are no more
		known = len(reached)
		maps.Copy(reached, c.entries(reached))
	}
	returned := c.callBack(reached, reached)
	result := referents{goResult{site}: true}
	c.setField(result, unknownKeySlot, returned)
	return unionOf(result, returned)
}

// callBack stands for a Go function that calls the functions among values. Each parameter may get any of args.
func (c *changeSearch) callBack(values, args referents) (results referents) {
	for value := range values {
		if hasLuaSource(value) {
			results = unionOf(results, c.callLua(value, referentList{rest: args}))
		} else if f, isGo := value.(*lua.LFunction); isGo && !onlyConverts(c.session.builtinNames[f]) {
			c.reportChange() // An example is parallel(lists, table.sort).
		} else if value == (unknownOuter{}) { // This may be a method, as in parallel(guests, g.start).
			c.noteGuests(args)
		}
	}
	return results
}

// onlyConverts reports whether the Go function with this name is known neither to modify nor to return an argument.
func onlyConverts(name string) bool {
	library, _, _ := strings.Cut(name, ".")
	return slices.Contains([]string{"string", "text", "math", "json", "tostring", "tonumber", "type", "print", "host"}, library)
}

func iteratorsOf(tables referents) referents {
	iterators := referents{}
	for table := range tables {
		if _, nested := table.(tableIterator); !nested { // t = pairs(t) must not grow forever
			iterators[tableIterator{table}] = true
		}
	}
	return iterators
}

// callProtected handles pcall(f, ...) and xpcall(f, handler, ...). Besides the results of f, they may return any value
// that was passed to error, or what the handler makes of it.
func (c *changeSearch) callProtected(site ast.Expr, name string, args referentList) referents {
	// With only "..." as arguments, f may be pcall itself, without an end. The search gives up and assumes a change.
	if len(args.first) == 0 {
		c.reportChange()
		return nil
	}
	raised := c.slots[valueSlot{name: raisedSlot}]
	if name == "xpcall" {
		return unionOf(c.call(site, args.at(0), args.from(2)), c.callBack(args.at(1), raised))
	}
	return unionOf(c.call(site, args.at(0), args.from(1)), raised)
}

// requiredValue returns the result of require. A file that is not loaded yet counts as a change, since it may set globals.
func (c *changeSearch) requiredValue(site ast.Expr) referents {
	if call, ok := site.(*ast.FuncCallExpr); ok && len(call.Args) == 1 {
		name, _ := literal(call.Args[0]).(string)
		if value, loaded := c.session.loaded[strings.ReplaceAll(name, "/", ".")]; loaded {
			return c.outerValue(value)
		}
	}
	c.reportChange()
	return nil
}

// nameBuiltins fills session.builtinNames. It must run before the script, which may rename or replace the functions.
func (s *session) nameBuiltins() {
	s.builtinNames = map[*lua.LFunction]string{}
	globals := s.state.G.Global
	s.nameFunctionsIn(globals, "")
	globals.ForEach(func(name, value lua.LValue) {
		if library, ok := value.(*lua.LTable); ok && library != globals {
			s.nameFunctionsIn(library, name.String()+".")
		}
	})
}

func (s *session) nameFunctionsIn(library *lua.LTable, prefix string) {
	library.ForEach(func(name, value lua.LValue) {
		if f, ok := value.(*lua.LFunction); ok {
			s.builtinNames[f] = prefix + name.String()
		}
	})
}
