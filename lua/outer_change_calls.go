package lua

import (
	"maps"
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// findOuterChange searches the source of a Lua step for modifications of outer variables and tables, without running it.
// This file follows calls: for add(totals), it searches the body of add, knowing that its parameter may be totals.
//
// In place of a value, the search has "referents": the set of tables and functions that an expression may refer to.
// c.addToSlot adds referents to a "slot", such as a parameter or the result of a function, and c.slots returns them. All calls of
// a function share its slots, and the whole search is repeated until no slot grows.

// call searches every function that the call at site may reach, and returns all their results as one set.
func (c *changeSearch) call(site ast.Expr, callees referents, args referentList) referents {
	if len(callees) == 0 { // strings are not tracked, so this is one of their methods, as in s:gsub(...)
		return c.callGo(site, args)
	}
	results := referents{}
	for callee := range callees {
		maps.Copy(results, c.callOne(site, callee, args))
	}
	return results
}

func (c *changeSearch) callOne(site ast.Expr, callee any, args referentList) referents {
	if hasLuaSource(callee) {
		return c.callLua(callee, args)
	}
	switch f := callee.(type) {
	case *lua.LFunction:
		if name, known := c.session.builtinNames[f]; known {
			return c.callBuiltin(site, name, args)
		}
		c.reportChange() // The function may be an iterator from outside the step, which has a state.
	case tableIterator:
		c.reportChange() // Only loopValues follows the results of pairs.
	default: // The callee is a method of a host, a cluster or a guest.
		c.noteGuests(args.at(0))
	}
	return c.callGo(site, args)
}

// noteGuests records the guests from outside the step among the possible receivers of a method.
func (c *changeSearch) noteGuests(receivers referents) {
	for receiver := range receivers {
		if t, isOuter := receiver.(*lua.LTable); isOuter && c.session.guests[t].Guest != nil {
			c.found.guests[t] = true
		}
	}
}

func hasLuaSource(value any) bool {
	if f, ok := value.(*lua.LFunction); ok {
		return !f.IsG
	}
	_, ok := value.(sourceFunction)
	return ok
}

func (c *changeSearch) callLua(callee any, args referentList) (results referents) {
	switch f := callee.(type) {
	case sourceFunction: // the step creates it
		return c.searchFunction(f, c.captured[f].locals, args)
	case *lua.LFunction: // it existed before the step
		definitions := c.definitions[definitionLine{f.Proto.SourceName, f.Proto.LineDefined, int(f.Proto.NumParameters)}]
		if len(definitions) == 0 { // Without its source, the function may do anything.
			c.reportChange()
		}
		for _, definition := range definitions {
			results = unionOf(results, c.searchFunction(sourceFunction{definition, f}, nil, args))
		}
	}
	return results
}

// searchFunction adds the arguments to the parameters, searches the body once in each pass, and returns the results that
// are known so far. captured has the step's locals that the function can see.
func (c *changeSearch) searchFunction(f sourceFunction, captured map[string]valueSlot, args referentList) referents {
	parameters := f.definition.ParList.Names
	in := c.declare(visibleNames{f, captured}, f, parameters, args)
	c.addToSlot(valueSlot{f, varargsSlot}, args.from(len(parameters)).all())
	if !c.visited[f] {
		c.visited[f] = true
		lineOfCall := c.line
		c.searchBlock(in, f.definition.Stmts)
		c.line = lineOfCall
	}
	return c.slots[valueSlot{f, returnedSlot}]
}

// definitionLine matches a compiled function to its source. If several definitions match, all are searched.
type definitionLine struct {
	file             string
	line, parameters int
}

// indexDefinitions finds the functions of the script and of the files that it has required.
func (c *changeSearch) indexDefinitions() {
	c.definitions = map[definitionLine][]*ast.FunctionExpr{}
	files := []*Script{c.session.script}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(c.session.loaded)), c.session.loading) {
		if file := c.session.script.runtime.required(name); file != nil {
			files = append(files, file)
		}
	}
	for _, file := range files {
		walk(file.statements(), func(node any) {
			switch n := node.(type) {
			case *ast.FuncDefStmt: // walk visits it before its FunctionExpr
				if n.Name.Method != "" {
					n.Func.ParList.Names = slices.Insert(n.Func.ParList.Names, 0, "self")
				}
			case *ast.FunctionExpr:
				at := definitionLine{file.Name, n.Line(), len(n.ParList.Names)}
				c.definitions[at] = append(c.definitions[at], n)
			}
		})
	}
}
