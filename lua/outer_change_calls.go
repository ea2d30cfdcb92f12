package lua

import (
	"maps"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// This file follows calls for findOuterChange, which searches a step's source for modifications of outer state. A Lua
// function is searched like the step itself. Go functions have no source, so callBuiltin describes their effects.

// definitionLine matches a compiled function to its source. If several definitions match, all are searched.
type definitionLine struct {
	file             string
	line, parameters int
}

// indexDefinitions finds the functions of the script and of the files that it has required.
func (c *changeSearch) indexDefinitions() {
	c.definitions = map[definitionLine][]*ast.FunctionExpr{}
	files := []*Script{c.s.script}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(c.s.loaded)), c.s.loading) {
		if file := c.s.script.runtime.required(name); file != nil {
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

// call searches every function that a call may reach, and returns all their results as one set.
func (c *changeSearch) call(site ast.Expr, callees referents, args referentList) referents {
	if len(callees) == 0 { // a method of a string
		return c.callGo(site, args)
	}
	results := referents{}
	for callee := range callees {
		iterator, iterates := callee.(tableIterator)
		switch {
		case iterates:
			maps.Copy(results, c.entries(referents{iterator.table: true}))
		case hasLuaSource(callee):
			maps.Copy(results, c.callLua(callee, args))
		default:
			maps.Copy(results, c.callBuiltin(site, c.builtins[callee], args))
			metamethods := c.rawField(c.rawField(referents{callee: true}, metatableSlot), "__call")
			maps.Copy(results, c.callBack(metamethods, args.all()))
		}
	}
	return results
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
	case sourceFunction:
		return c.searchFunction(f, c.captured[f].locals, args)
	case *lua.LFunction:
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

func (c *changeSearch) searchFunction(f sourceFunction, captured map[string]valueSlot, args referentList) referents {
	parameters := f.definition.ParList.Names
	in := c.declare(visibleNames{f, captured}, f, parameters, args)
	c.hold(valueSlot{f, varargsSlot}, args.from(len(parameters)).all())
	if !c.visited[f] {
		c.visited[f] = true
		lineOfCall := c.line
		c.searchBlock(in, f.definition.Stmts)
		c.line = lineOfCall
	}
	return c.held[valueSlot{f, returnedSlot}]
}

// callBack calls the Lua functions among values. Each parameter may get any of args.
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

// callBuiltin describes the Go functions that modify their arguments, or return existing tables.
func (c *changeSearch) callBuiltin(site ast.Expr, name string, args referentList) referents {
	first, others := args.at(0), args.from(1).all()
	switch name {
	case "table.insert", "rawset":
		c.setField(first, computedSlot, others)
		return first
	case "table.remove", "table.sort":
		c.setField(first, computedSlot, nil)
		c.callBack(others, c.entries(first))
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
	case "error":
		c.hold(valueSlot{name: raisedSlot}, first)
		return nil
	case "pcall", "xpcall":
		return c.callProtected(site, name, args)
	case "require":
		return c.requiredValue(site)
	case "host", "cluster": // Every call returns the same object.
		return referents{unknownOuter{}: true}
	case "parallel":
		list := referents{goResult{site}: true}
		c.setField(list, computedSlot, c.callBack(unionOf(others, c.entries(first)), c.entries(first)))
		return list
	}
	return c.callGo(site, args)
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

// callGo describes any other Go function. It may call the functions in its arguments, at any depth, and returns new tables
// or the results of those functions.
func (c *changeSearch) callGo(site ast.Expr, args referentList) referents {
	reached := args.all()
	for known := 0; known < len(reached); {
		known = len(reached)
		maps.Copy(reached, c.entries(reached))
	}
	returned := c.callBack(reached, reached)
	result := referents{goResult{site}: true}
	c.setField(result, computedSlot, returned)
	return unionOf(result, returned)
}
