package lua

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

// To warn of misspelled globals, pxrun must know which globals a Lua file defines. The bytecode shows plain assignments.
// This file finds the special cases in the syntax tree:
//   - _G.x = 1 and rawset(_G, "x", 1) define x.
//   - x = x + 1 is an update. It does not define x, because it fails if x is nil.
//   - require("lib") brings in the globals of another file.
//   - _G[name] = 1 and require(name) may define any global. They make the file "dynamic".

// scanTree finds updates, literals, and the uses of _G and require.
func (u *globalUses) scanTree(chunk []ast.Stmt) {
	u.required = map[string]bool{}
	u.updates = map[globalAtLine]int{}
	scanner := treeScanner{uses: u, understood: map[ast.Expr]bool{}}
	walk(chunk, scanner.visit)
}

type treeScanner struct {
	uses *globalUses
	// understood has the mentions of _G and require whose effect is known, as in _G.x = 1 or require("lib").
	// Any other mention makes the file dynamic.
	understood map[ast.Expr]bool
}

func (s treeScanner) visit(node any) {
	switch n := node.(type) {
	case *ast.AssignStmt:
		s.visitTargets(n.Lhs...)
		for i, target := range n.Lhs[:min(len(n.Lhs), len(n.Rhs))] {
			if v, ok := target.(*ast.IdentExpr); ok && failsOnNil(n.Rhs[i], v.Value) {
				s.uses.updates[globalAtLine{v.Value, v.Line()}]++
			}
		}
	case *ast.FuncDefStmt:
		s.visitTargets(n.Name.Func)
	case *ast.AttrGetExpr:
		s.understood[n.Object] = true // reading _G.x defines nothing; walk visits n.Object after n
	case *ast.StringExpr:
		s.uses.literals = append(s.uses.literals, n.Value)
	case *ast.IdentExpr:
		if (n.Value == "_G" || n.Value == "require") && !s.understood[n] {
			s.uses.dynamic = true
		}
	case *ast.FuncCallExpr:
		s.visitCall(n.Func, n.Args)
	}
}

func (s treeScanner) visitTargets(targets ...ast.Expr) {
	for _, target := range targets {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			s.visitFieldAssignment(field.Object, field.Key)
		}
	}
}

func (s treeScanner) visitFieldAssignment(table, key ast.Expr) {
	if !isName(table, "_G") {
		return
	}
	if name, ok := key.(*ast.StringExpr); ok {
		s.uses.defined = append(s.uses.defined, name.Value)
		s.understood[table] = true
	} else {
		s.uses.dynamic = true
	}
}

func (s treeScanner) visitCall(callee ast.Expr, args []ast.Expr) {
	if isName(callee, "pcall") && len(args) > 0 {
		callee, args = args[0], args[1:] // pcall(require, "lib") counts as require("lib")
	}
	if len(args) == 0 {
		return
	}
	switch name, isLiteral := args[0].(*ast.StringExpr); {
	case isName(callee, "require") && isLiteral:
		s.uses.required[name.Value] = true
		s.understood[callee] = true
	case isName(callee, "rawset") && len(args) > 1:
		s.visitFieldAssignment(args[0], args[1])
	case isName(callee, "rawget"), isName(callee, "pairs"): // these only read their table
		s.understood[args[0]] = true
	}
}

// failsOnNil reports whether an expression raises an error whenever a variable is nil.
func failsOnNil(expr ast.Expr, name string) bool {
	for stack := []ast.Expr{expr}; len(stack) > 0; {
		var operands []ast.Expr // the parts of top that must not be nil
		top := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		switch e := top.(type) {
		case *ast.ArithmeticOpExpr:
			operands = []ast.Expr{e.Lhs, e.Rhs}
		case *ast.StringConcatOpExpr:
			operands = []ast.Expr{e.Lhs, e.Rhs}
		case *ast.UnaryMinusOpExpr:
			operands = []ast.Expr{e.Expr}
		case *ast.UnaryLenOpExpr:
			operands = []ast.Expr{e.Expr}
		case *ast.AttrGetExpr:
			operands = []ast.Expr{e.Object}
		case *ast.FuncCallExpr:
			operands = []ast.Expr{e.Func, e.Receiver}
			stack = append(stack, e.Args...) // f(x) accepts a nil x, but f(x + 1) does not
		}
		if slices.ContainsFunc(operands, func(operand ast.Expr) bool { return isName(operand, name) }) {
			return true
		}
		stack = append(stack, operands...)
	}
	return false
}
