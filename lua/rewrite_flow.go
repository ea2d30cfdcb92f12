package lua

import "github.com/yuin/gopher-lua/ast"

// The rewriter (rewrite.go) edits a script's syntax tree before gopher-lua compiles it, to count memory and to avoid
// bugs of that compiler. This file handles loops and conditions. The parameter f is the enclosing block, which sums up
// the memory cost of its statements. Generated variables have names in parentheses, which no script can use. There are
// two bugs with jumps. rewrite.go inserts the statements that avoid them, and this file prepares labels and conditions:
//
// The compiler closes too few upvalues (locals that a closure has captured) on a break, and too many on a goto.
// So the rewritten code closes them at the jump's target.
//
// The compiler miscompiles a backward jump whose target is another jump. So no statement may begin with a jump: an
// instruction is inserted before each break, and constant conditions are replaced.

// loop rewrites a loop of any kind.
func (r *rewriter) loop(s ast.Stmt, f *frame) ast.Stmt {
	outer := r.scope
	defer func() { r.scope = outer }()
	switch s := s.(type) {
	case *ast.WhileStmt:
		// The condition's cost is counted apart: f pays for the first test, and the body for each further one.
		condition := frame{names: f.names} // the set of identifiers in use stays shared
		s.Condition = r.expr(s.Condition, &condition)
		if !is[*ast.TrueExpr](s.Condition) { // `while true` compiles to no test
			s.Condition = nonConstantCondition(s.Condition)
		}
		f.cost += condition.cost
		s.Stmts = append(charge(condition.cost, s), r.block(s.Stmts, f)...)
	case *ast.RepeatStmt:
		s.Stmts = r.blockUntil(s.Stmts, &s.Condition, f)
	case *ast.NumberForStmt:
		s.Init, s.Limit, s.Step = r.bound(s.Init, f), r.bound(s.Limit, f), r.bound(s.Step, f)
		r.declare(s.Name)
		s.Stmts = r.block(s.Stmts, f)
	case *ast.GenericForStmt:
		r.exprs(s.Exprs, f)
		r.declare(s.Names...)
		s.Stmts = r.block(s.Stmts, f)
		return hoistIterator(s)
	}
	return s
}

// bound rewrites the start, limit or step of a loop. Lua accepts `for i = 1, "3"`, so a helper converts possible strings.
func (r *rewriter) bound(e ast.Expr, f *frame) ast.Expr {
	switch e.(type) {
	case nil, *ast.NumberExpr, *ast.UnaryLenOpExpr, *ast.UnaryMinusOpExpr, *ast.ArithmeticOpExpr:
		return r.expr(e, f)
	}
	position, value := e, single(r.expr(e, f)) // single keeps only the first result of a call
	return single(call(boundName, position, value))
}

// hoistIterator moves the expressions of `for … in EXPRESSIONS` into three locals before the loop. In the loop's head,
// the compiler would overwrite the results of nested calls, and leave stale values if fewer than three are given.
func hoistIterator(s *ast.GenericForStmt) ast.Stmt {
	names := []string{"(iterator)", "(state)", "(control)"}
	first := declaration(s, names, s.Exprs...)
	s.Exprs = nil
	for _, name := range names {
		s.Exprs = append(s.Exprs, variable(name, s))
	}
	return doBlock(s, first, s)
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

// foldLogical decides an `and` or `or` that begins with a constant.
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

// foldNot decides the `not` of a constant.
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

// endScopeBeforeLabels turns `BODY ::continue::` into `do BODY end ::continue::`. A goto may jump over local
// declarations only if its label ends the block. The rewriter adds a statement after each label to close upvalues, so
// the scope of those locals must end earlier.
func endScopeBeforeLabels(stmts []ast.Stmt) []ast.Stmt {
	end := len(stmts)
	for end > 0 && is[*ast.LabelStmt](stmts[end-1]) {
		end--
	}
	if end == 0 || end == len(stmts) {
		return stmts
	}
	return append([]ast.Stmt{doBlock(stmts[0], stmts[:end]...)}, stmts[end:]...)
}
