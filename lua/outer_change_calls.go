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
