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
//     computedSlot is the field with an unknown key.
//   - c.entries(tables) returns all their keys and values.
//   - site is the call in the source, and goResult{site} stands for any new table that this call returns.

// callBuiltin describes the Go functions that modify their arguments, or return existing tables.
func (c *changeSearch) callBuiltin(site ast.Expr, name string, args referentList) referents {
	first, others := args.at(0), args.from(1).all()
	switch name {
	case "table.insert", "rawset":
		c.setField(first, computedSlot, others)
		return first
	case "table.remove", "table.sort":
		c.setField(first, computedSlot, nil) // modifies the table, but stores nothing new
		c.callBack(others, c.entries(first)) // the comparison function
		return c.entries(first)
	case "setmetatable":
		c.setField(first, metatableSlot, others)
		for metatable := range others {
			c.searchMetamethods(metatable)
		}
		c.setField(c.rawField(others, "__newindex"), computedSlot, nil) // that table receives the assignments
		return first
	case "getmetatable":
		return c.rawField(first, metatableSlot)
	case "pairs", "ipairs":
		return iteratorsOf(first)
	case "next", "rawget", "unpack", "table.unpack":
		return c.entries(first)
	case "select", "assert":
		return args.all()
	case "error": // any pcall may return the raised value
		c.hold(valueSlot{name: raisedSlot}, first)
		return nil
	case "pcall", "xpcall":
		return c.callProtected(site, name, args)
	case "require":
		return c.requiredValue(site)
	case "host", "cluster": // Every call returns the same object.
		return referents{unknownOuter{}: true}
	case "parallel": // calls a function for each item, or the items themselves, and returns a new list of the results
		list := referents{goResult{site}: true}
		c.setField(list, computedSlot, c.callBack(unionOf(others, c.entries(first)), c.entries(first)))
		return list
	}
	return c.callGo(site, args)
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
	c.setField(result, computedSlot, returned)
	return unionOf(result, returned)
}

// callBack stands for a Go function that calls the functions among values. Each parameter may get any of args.
func (c *changeSearch) callBack(values, args referents) (results referents) {
	for value := range values {
		if hasLuaSource(value) {
			results = unionOf(results, c.callLua(value, referentList{rest: args}))
		} else if slices.Contains([]string{"table.insert", "table.remove", "table.sort", "rawset"}, c.builtins[value]) {
			c.setField(args, computedSlot, args) // as in parallel(lists, table.sort)
		}
	}
	return results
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
	if len(args.first) == 0 { // pcall may be calling itself, with an unknown number of arguments
		c.reportChange()
		return nil
	}
	raised := c.held[valueSlot{name: raisedSlot}]
	if name == "xpcall" {
		return unionOf(c.call(site, args.at(0), args.from(2)), c.callBack(args.at(1), raised))
	}
	return unionOf(c.call(site, args.at(0), args.from(1)), raised)
}

// requiredValue returns the result of require. A file that is not loaded yet counts as a change, since it may set globals.
func (c *changeSearch) requiredValue(site ast.Expr) referents {
	if call, ok := site.(*ast.FuncCallExpr); ok && len(call.Args) == 1 {
		name, _ := literal(call.Args[0]).(string)
		if value, loaded := c.s.loaded[strings.ReplaceAll(name, "/", ".")]; loaded {
			return c.outerValue(value)
		}
	}
	c.reportChange()
	return nil
}

// indexBuiltins identifies functions by value, because a script may give them other names.
func (c *changeSearch) indexBuiltins() {
	const names = "table.insert table.remove table.sort table.unpack rawset rawget setmetatable getmetatable " +
		"pairs ipairs next unpack select assert error pcall xpcall require host cluster parallel"
	c.builtins = map[any]string{}
	c.visited = map[any]bool{}
	for name := range strings.FieldsSeq(names) {
		values := referents{c.s.state.G.Global: true}
		for part := range strings.SplitSeq(name, ".") {
			values = c.field(values, part)
		}
		for value := range values {
			if f, ok := value.(*lua.LFunction); ok && f.IsG {
				c.builtins[f] = name
			}
		}
	}
}
