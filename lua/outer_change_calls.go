package lua

import (
	"maps"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// This file follows calls for findOuterChange: for add(totals), it searches the body of add, knowing that its parameter may be
// totals. All calls of a function share its slots, and the whole search is repeated until no slot grows.
//
// Functions that are written in Go have no Lua source, so this file states what they modify, call and return. For example,
// table.insert(t, v) counts as t[?] = v. A call of a function that this file does not know counts as a modification. The parameter
// site is the call in the source, and goResult{site} stands for any new table that this call returns.

// call searches every function that the call at site may reach, and returns all their results as one set.
func (c *changeSearch) call(site ast.Expr, callees referents, args referentList) referents {
	if c.hasEnded() {
		return nil
	}
	results := referents{}
	for callee := range callees {
		maps.Copy(results, c.callOne(site, callee, args))
	}
	return results
}

func (c *changeSearch) callOne(site ast.Expr, callee any, args referentList) referents {
	switch f := callee.(type) {
	case sourceFunction: // The step creates this function.
		return c.searchFunction(f, c.captured[f].locals, args)
	case *lua.LFunction: // This function existed before the step.
		if writtenInGo := f.IsG; writtenInGo {
			return c.callBuiltin(site, c.session.builtinNames[f], args)
		}
		return c.searchClosure(f, args)
	case setByWait: // See parallel_alias.go. Calling such a value is reported, but a method call such as value:find("ok") is not.
		if call, isCall := site.(*ast.FuncCallExpr); !isCall || call.Receiver == nil {
			c.reportWaitAlias()
		}
	case pairsIterator:
		return c.entries(args.at(0))
	case goResult, unknownOuter: // This is a method of a host, a cluster or a guest, or the step's own string.gmatch iterator.
		c.noteGuests(args.at(0))
		return referents{goResult{site}: true}
	}
	return nil // Only __call makes any other value callable, and checkMetatable reports that.
}

// noteGuests records the guests from outside the step on which a method may be called. A method such as g:migrate updates the
// fields of g, so a resume that skips the step must restore those fields.
func (c *changeSearch) noteGuests(receivers referents) {
	for receiver := range receivers {
		if t, isOuter := receiver.(*lua.LTable); isOuter && c.session.guests[t].Guest != nil {
			c.found.guests[t] = c.line
		}
	}
}

// searchClosure searches the source of a Lua function that existed before the step.
func (c *changeSearch) searchClosure(f *lua.LFunction, args referentList) (results referents) {
	var definitions []*ast.FunctionExpr
	if file := c.session.files[f.Proto.SourceName]; file != nil {
		definitions = file.definitionsOf(f.Proto)
	}
	if len(definitions) == 0 { // Without its source, the function may do anything.
		c.reportChange()
	}
	for _, definition := range definitions {
		results = unionOf(results, c.searchFunction(sourceFunction{definition, f}, nil, args))
	}
	return results
}

// searchFunction adds the arguments to the parameters' slots, and returns the results that are known so far. It visits the body
// only once in each repetition of the whole search. captured has the step's locals that the function can see.
func (c *changeSearch) searchFunction(f sourceFunction, captured map[string]valueSlot, args referentList) referents {
	parameters := f.definition.ParList.Names
	in := c.declare(visibleNames{f, captured}, f, parameters, args)
	c.addToSlot(valueSlot{f, varargsSlot}, args.from(len(parameters)).all())
	key := searchedFunction{f, c.waitDepth > 0}
	if !c.searchedFunctions[key] {
		c.searchedFunctions[key] = true
		lineOfCall := c.line
		c.searchBlock(in, f.definition.Stmts)
		c.line = lineOfCall
	}
	return c.slots[valueSlot{f, returnedSlot}]
}

// definitionKey is what a compiled function and its source have in common. It is not unique within a line.
type definitionKey struct{ line, parameters int }

// definitionsOf returns the definitions in the script from which a function may have been compiled.
func (s *Script) definitionsOf(compiled *lua.FunctionProto) []*ast.FunctionExpr {
	s.indexOnce.Do(s.indexDefinitions)
	return s.definitions[definitionKey{compiled.LineDefined, int(compiled.NumParameters)}]
}

func (s *Script) indexDefinitions() {
	s.definitions = map[definitionKey][]*ast.FunctionExpr{}
	walk(s.statements(), func(node any) {
		switch n := node.(type) {
		case *ast.FuncDefStmt: // walk visits it before its FunctionExpr
			if n.Name.Method != "" {
				n.Func.ParList.Names = slices.Insert(n.Func.ParList.Names, 0, "self")
			}
		case *ast.FunctionExpr:
			key := definitionKey{n.Line(), len(n.ParList.Names)}
			s.definitions[key] = append(s.definitions[key], n)
		}
	})
}

// maxBuiltinDepth ends the search of a call such as pcall(...), in which each argument may be pcall again.
const maxBuiltinDepth = 30

// callBuiltin searches a call of a Go function, and returns its results. name is "" if the function is in no library, such as
// an iterator from outside the step.
func (c *changeSearch) callBuiltin(site ast.Expr, name string, args referentList) referents {
	c.builtinDepth++
	defer func() { c.builtinDepth-- }()
	if c.builtinDepth > maxBuiltinDepth {
		c.exhaustive = false
		c.reportChange()
		return nil
	}
	first, second := args.at(0), args.at(1)
	raised := valueSlot{name: raisedSlot}
	switch name {
	// These functions modify their first argument.
	case "table.insert":
		c.setField(first, unknownKeySlot, args.from(1).all())
		return nil
	case "table.remove":
		c.setField(first, unknownKeySlot, nil)
		return c.entries(first)
	case "table.sort":
		c.setField(first, unknownKeySlot, nil)
		items := c.entries(first)
		c.call(site, second, listOf(items, items))
		return nil
	case "rawset":
		c.setField(first, keysSlot, second)
		c.setField(first, unknownKeySlot, args.at(2))
		return first
	case "setmetatable":
		c.setField(first, metatableSlot, second)
		for metatable := range second {
			c.checkMetatable(metatable)
		}
		return first

	// These functions pass existing values on.
	case "pairs", "ipairs":
		return unionOf(referents{pairsIterator{}: true}, first)
	case "next", "rawget", "unpack", "table.unpack":
		return c.entries(first)
	case "select", "assert":
		return args.all()
	case "error": // Any pcall or xpcall may receive the value.
		c.addToSlot(raised, first)
		return nil
	case "require":
		return c.requiredValue(args)

	// These functions call other functions.
	case "pcall":
		return unionOf(c.call(site, first, args.from(1)), c.slots[raised])
	case "xpcall":
		return unionOf(c.call(site, first, listOf()), c.call(site, second, listOf(c.slots[raised])))
	case "wait":
		c.waitDepth++
		defer func() { c.waitDepth-- }()
		return c.call(site, first, listOf())
	case "step":
		return c.call(site, second, listOf())
	case "string.gsub": // The replacement function gets only strings and numbers.
		c.call(site, args.at(2), listOf())
		return nil
	case "print": // The script may have replaced tostring.
		c.call(site, c.global("tostring"), listOf(args.all()))
		return nil
	case "parallel":
		results := referents{goResult{site}: true}
		c.setField(results, unknownKeySlot, c.call(site, second, listOf(c.entries(first))))
		return results
	case "list.filter", "list.map", "list.sort", "list.group", "list.sum", "list.contains", "list.keys":
		return c.callListFunction(site, name, args)
	}
	if !c.session.onlyReadsArguments(name) {
		c.reportChange()
	}
	return referents{goResult{site}: true}
}

// readingBuiltins get the script's own values, but do not modify, call or return them.
var readingBuiltins = strings.Fields(`
	type tostring tonumber rawequal table.concat table.getn table.maxn
	string.byte string.char string.find string.format string.gmatch string.len
	string.lower string.match string.rep string.reverse string.sub string.upper
	pass retry fail log time.now os.time os.date os.clock os.difftime undo.run undo.define undo.call undo.drop`)

// onlyReadsArguments reports whether a Go function is known not to modify, call or return the values of the script.
func (s *session) onlyReadsArguments(name string) bool {
	if slices.Contains(readingBuiltins, name) || strings.HasPrefix(name, "math.") {
		return true
	}
	// Without Func.builtin, a function of the API has no access to the interpreter, and gets copies of its arguments.
	return slices.ContainsFunc(s.call.API.Funcs, func(f Func) bool { return f.Name == name && f.builtin == nil })
}

// callListFunction describes functions such as list.filter(items, by). They return a new table, but do not copy the items.
func (c *changeSearch) callListFunction(site ast.Expr, name string, args referentList) referents {
	items := c.entries(args.at(0))
	contents := c.call(site, args.at(1), listOf(items))
	byIsFunction := len(args.written) == 2 && is[*ast.FunctionExpr](args.written[1])
	if !byIsFunction { // `by` may name a field, as in list.map(guests, "tags").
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

// requiredValue returns the result of require("name"). Any other form of the call counts as a change.
func (c *changeSearch) requiredValue(args referentList) referents {
	if len(args.written) != 1 || !is[*ast.StringExpr](args.written[0]) {
		c.reportChange()
		return nil
	}
	name, _ := literal(args.written[0]).(string)
	value, loaded := c.session.loaded[strings.ReplaceAll(name, "/", ".")]
	if !loaded {
		c.found.unloadedLine = c.line
	}
	return c.outerValue(value)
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
