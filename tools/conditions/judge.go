package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

const (
	mixed    = "&& and || are mixed: name the parts, or use parentheses"
	untested = "the condition does not test what is assigned before it: give that a line of its own"
)

// finding is a dense form. It counts if a line between from and to has changed.
type finding struct {
	from, to token.Pos
	text     string
}

func judge(file *ast.File) (found []finding) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.BinaryExpr:
			if n.Op == token.LOR && (isAnd(n.X) || isAnd(n.Y)) {
				found = append(found, finding{n.Pos(), n.End(), mixed})
			}
		case *ast.IfStmt:
			if n.Init != nil && !tests(n.Cond, n.Init) {
				found = append(found, finding{n.Pos(), n.Cond.End(), untested})
			}
		}
		return true
	})
	return found
}

func isAnd(e ast.Expr) bool {
	b, ok := e.(*ast.BinaryExpr)
	return ok && b.Op == token.LAND
}

// tests reports whether a condition mentions something that a statement assigns.
func tests(condition ast.Expr, statement ast.Stmt) bool {
	var assigned []ast.Expr
	switch s := statement.(type) {
	case *ast.AssignStmt:
		assigned = s.Lhs
	case *ast.IncDecStmt:
		assigned = []ast.Expr{s.X}
	}
	return slices.ContainsFunc(assigned, func(e ast.Expr) bool { return mentions(condition, types.ExprString(e)) })
}

func mentions(in ast.Expr, text string) (found bool) {
	ast.Inspect(in, func(node ast.Node) bool {
		if e, ok := node.(ast.Expr); ok && types.ExprString(e) == text {
			found = true
		}
		if field, ok := node.(*ast.SelectorExpr); ok { // its name is no variable
			found = found || mentions(field.X, text)
			return false
		}
		return !found
	})
	return found
}
