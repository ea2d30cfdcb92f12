package lua

import "github.com/yuin/gopher-lua/ast"

// gopher-lua miscompiles a backward jump whose target is another jump, so no statement may begin with a jump. A statement
// with a constant condition, such as `if false then`, would do so. The rewriter (rewrite.go), which edits a script's syntax
// tree before it is compiled, therefore removes constants from conditions:
//
//	if false then      becomes  if 1 ~= 1 then
//	if nil or x then   becomes  if x then
//	if not true then   becomes  if false then, and so if 1 ~= 1 then
//
// at(node, e) gives a new node the line number of e.

// nonConstantCondition replaces a constant condition with 1 == 1 or 1 ~= 1.
func nonConstantCondition(e ast.Expr) ast.Expr {
	truth, constant := constantTruth(e)
	if !constant {
		return e
	}
	comparison := &ast.RelationalOpExpr{Operator: "~=", Lhs: numeral(1, e), Rhs: numeral(1, e)}
	if truth {
		comparison.Operator = "=="
	}
	return at(comparison, e)
}

// foldLogical replaces an `and` or `or` that begins with a constant by the side that gives its result.
func foldLogical(e *ast.LogicalOpExpr) ast.Expr {
	truth, constant := constantTruth(e.Lhs)
	switch {
	case !constant:
		return e
	case truth && e.Operator == "or", !truth && e.Operator == "and": // Lua skips the right side
		return e.Lhs
	}
	return single(e.Rhs)
}

// foldNot replaces the `not` of a constant by true or false.
func foldNot(e *ast.UnaryNotOpExpr) ast.Expr {
	truth, constant := constantTruth(e.Expr)
	switch {
	case !constant:
		return e
	case truth:
		return at(&ast.FalseExpr{}, e)
	}
	return at(&ast.TrueExpr{}, e)
}

// constantTruth reports whether e is a constant, and if so, whether Lua treats it as true.
func constantTruth(e ast.Expr) (truth, constant bool) {
	switch e.(type) {
	case *ast.TrueExpr, *ast.NumberExpr, *ast.StringExpr:
		return true, true
	case *ast.FalseExpr, *ast.NilExpr:
		return false, true
	}
	return false, false
}
