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
	s.indexFunctionDefinitions()
	functions, _ := s.reachableFrom(f)
	for _, reached := range functions {
		// A compiled function is matched to its source by its first line. Only the main script is indexed, so a match
		// for a function from another file is a coincidence.
		for _, definition := range s.functionTexts[reached.Proto.LineDefined] {
			if line := firstOuterChange(definition); line > 0 && reached.Proto.SourceName == s.script.Name {
				return line
			}
		}
	}
	return 0
}

// indexFunctionDefinitions fills s.functionTexts, once, with the syntax trees of the script's functions by first line.
func (s *session) indexFunctionDefinitions() {
	if s.functionTexts != nil {
		return
	}
	s.functionTexts = map[int][]*ast.FunctionExpr{}
	walk(s.script.statements(), func(node any) {
		if definition, ok := node.(*ast.FunctionExpr); ok {
			s.functionTexts[definition.Line()] = append(s.functionTexts[definition.Line()], definition)
		}
	})
}

// reachableFrom returns the Lua functions that f can reach through upvalues and globals, and the set of all tables and
// functions that the search visited.
func (s *session) reachableFrom(f *lua.LFunction) (all []*lua.LFunction, seen map[lua.LValue]bool) {
	seen = map[lua.LValue]bool{s.state.G.Global: true} // _G would lead to every global, even those that f never reads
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
	origins := variableOrigins(f)
	note := func(target ast.Expr) { line = min(cmp.Or(line, target.Line()), target.Line()) }
	walk(f.Stmts, func(node any) {
		switch n := node.(type) {
		case *ast.AssignStmt:
			for _, target := range n.Lhs {
				if origins.assignsOutside(target) {
					note(target)
				}
			}
		case *ast.FuncCallExpr:
			changesTable := len(n.Args) > 0 && slices.Contains(tableChangers, lastName(n.Func))
			if changesTable && origins.mayBeOuterTable(n.Args[0]) {
				note(n.Args[0])
			}
		}
	})
	return line
}

// variableOrigin says where a variable that a function uses, and its value, come from.
type variableOrigin int

const (
	declaredOutside variableOrigin = iota // a global or an upvalue
	localAlias                            // a parameter or local that may refer to a table from outside: local t = totals
	localValue                            // a local whose value was created inside: local t = {}
)

// originsByName has the parameters and locals of a function. Any other name is declaredOutside.
type originsByName map[string]variableOrigin

// assignsOutside reports whether an assignment to target may be visible outside the function.
func (o originsByName) assignsOutside(target ast.Expr) bool {
	if isField := is[*ast.AttrGetExpr](target); isField {
		return o.mayBeOuterTable(target)
	}
	name := rootName(target)
	return name != "" && o[name] == declaredOutside
}

// mayBeOuterTable reports whether an expression begins with a variable that may hold a table from outside.
func (o originsByName) mayBeOuterTable(e ast.Expr) bool {
	name := rootName(e)
	return name != "" && o[name] != localValue
}

// declare adds the variables of one declaration. If any of the values may be from outside, all count as aliases.
func (o originsByName) declare(names []string, values []ast.Expr) {
	origin := localValue
	if slices.ContainsFunc(values, o.mayBeOuterTable) {
		origin = localAlias
	}
	for _, name := range names {
		o[name] = origin
	}
}

// variableOrigins classifies the parameters and locals of a function. It ignores block scopes, so the last declaration
// of a name decides.
func variableOrigins(f *ast.FunctionExpr) originsByName {
	origins := originsByName{}
	for _, name := range f.ParList.Names {
		origins[name] = localAlias
	}
	var nodes []any
	walk(f.Stmts, func(node any) { nodes = append(nodes, node) })
	for _, node := range slices.Backward(nodes) { // walk goes from the last statement to the first
		switch n := node.(type) {
		case *ast.LocalAssignStmt:
			origins.declare(n.Names, n.Exprs)
		case *ast.NumberForStmt:
			origins.declare([]string{n.Name}, nil)
		case *ast.FunctionExpr:
			origins.declare(n.ParList.Names, nil)
		case *ast.GenericForStmt:
			if call, isCall := n.Exprs[0].(*ast.FuncCallExpr); isCall {
				origins.declare(n.Names, call.Args) // in `for k, v in pairs(t)`, the values come from t
			} else {
				origins.declare(n.Names, n.Exprs)
			}
		}
	}
	return origins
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
