package lua

import (
	"cmp"
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// A script can group work with step(name, fn), and a resume does not repeat the work of a completed step. But fn may
// also have set a variable that later code needs, as in step("count", function() total = 3 end). If fn cannot be
// replayed from the journal, repeatStep uses this file to search its source for such assignments.

// findOuterChange returns a line at which a step's function, or a function that it can call, modifies a variable or
// table declared outside that function. It returns 0 if the source shows none. A resume cannot simply skip such a step,
// because the modification would be lost.
func (s *session) findOuterChange(f *lua.LFunction) (line int) {
	if s.functionTexts == nil {
		s.functionTexts = map[int][]*ast.FunctionExpr{}
		walk(s.script.statements(), func(node any) {
			if definition, is := node.(*ast.FunctionExpr); is {
				s.functionTexts[definition.Line()] = append(s.functionTexts[definition.Line()], definition)
			}
		})
	}
	functions, _ := s.reachableFrom(f)
	for _, reached := range functions {
		for _, definition := range s.functionTexts[reached.Proto.LineDefined] {
			if line := firstOuterChange(definition); line > 0 && reached.Proto.SourceName == s.script.Name {
				return line
			}
		}
	}
	return 0
}

// reachableFrom returns the Lua functions that f can reach through upvalues and globals, and the set of all tables and
// functions that the search visited.
func (s *session) reachableFrom(f *lua.LFunction) (all []*lua.LFunction, seen map[lua.LValue]bool) {
	seen = map[lua.LValue]bool{s.state.G.Global: true}
	for queue := []lua.LValue{f}; len(queue) > 0; queue = queue[1:] {
		if seen[queue[0]] {
			continue
		}
		switch v := queue[0].(type) {
		case *lua.LTable:
			seen[v] = true
			queue = append(queue, v.Metatable)
			v.ForEach(func(_, item lua.LValue) { queue = append(queue, item) })
		case *lua.LFunction:
			seen[v] = true
			if v.IsG { // implemented in Go
				continue
			}
			all = append(all, v)
			for _, upvalue := range v.Upvalues {
				queue = append(queue, upvalue.Value())
			}
			for _, name := range globalsOf(v.Proto) {
				queue = append(queue, s.state.G.Global.RawGetString(name))
			}
		}
	}
	return all, seen
}

// globalsOf names the global variables that a function, or one inside it, reads.
func globalsOf(p *lua.FunctionProto) (names []string) {
	var uses globalUses
	uses.scanCode(p)
	for _, read := range uses.firstReads {
		names = append(names, read.name)
	}
	return names
}

// tableChangers are the functions of Lua that change their first argument.
var tableChangers = []string{"insert", "remove", "sort", "rawset", "setmetatable"}

// firstOuterChange is the first line of a function that assigns to a variable from outside, or changes a table from outside.
func firstOuterChange(f *ast.FunctionExpr) (line int) {
	own := ownVariables(f)
	note := func(target ast.Expr, changesTable bool) {
		name := rootName(target)
		createdInside, isLocal := own[name]
		if outer := !isLocal || (changesTable && !createdInside); outer && name != "" {
			line = min(cmp.Or(line, target.Line()), target.Line())
		}
	}
	walk(f.Stmts, func(node any) {
		switch n := node.(type) {
		case *ast.AssignStmt:
			for _, target := range n.Lhs {
				note(target, is[*ast.AttrGetExpr](target))
			}
		case *ast.FuncCallExpr:
			if len(n.Args) > 0 && slices.Contains(tableChangers, lastName(n.Func)) {
				note(n.Args[0], true)
			}
		}
	})
	return line
}

// ownVariables returns the parameters and locals of a function. A name maps to false if the variable may refer to a
// table that was created outside the function.
func ownVariables(f *ast.FunctionExpr) map[string]bool {
	own := map[string]bool{}
	declare := func(names []string, values []ast.Expr) {
		fromOutside := slices.ContainsFunc(values, func(e ast.Expr) bool { return rootName(e) != "" && !own[rootName(e)] })
		for _, name := range names {
			own[name] = !fromOutside
		}
	}
	for _, name := range f.ParList.Names {
		own[name] = false
	}
	var nodes []any
	walk(f.Stmts, func(node any) { nodes = append(nodes, node) })
	for _, node := range slices.Backward(nodes) { // walk goes from the last statement to the first
		switch n := node.(type) {
		case *ast.LocalAssignStmt:
			declare(n.Names, n.Exprs)
		case *ast.NumberForStmt:
			declare([]string{n.Name}, nil)
		case *ast.FunctionExpr:
			declare(n.ParList.Names, nil)
		case *ast.GenericForStmt:
			if call, isCall := n.Exprs[0].(*ast.FuncCallExpr); isCall {
				declare(n.Names, call.Args)
			} else {
				declare(n.Names, n.Exprs)
			}
		}
	}
	return own
}

// rootName returns "a" for the expression a.b[c], and "" if the expression does not begin with a variable.
func rootName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.IdentExpr:
		return e.Value
	case *ast.AttrGetExpr:
		return rootName(e.Object)
	case *ast.LogicalOpExpr:
		return rootName(e.Lhs)
	}
	return ""
}
