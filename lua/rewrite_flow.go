package lua

import "github.com/yuin/gopher-lua/ast"

// This file rewrites loops and conditions to work around two bugs in gopher-lua's compiler.
//
// The compiler closes too few upvalues on a break, and too many on a goto. So the rewritten code closes them at the
// jump's target.
//
// The compiler miscompiles a backward jump whose target is another jump. So no statement may begin with a jump: an
// instruction is inserted before each break, and constant conditions are replaced.

// constantTruth is whether a constant counts as true.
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
	case truth == (e.Operator == "or"):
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

// loop rewrites a loop of any kind.
func (r *rewriter) loop(s ast.Stmt, f *frame) ast.Stmt {
	outer := r.scope
	defer func() { r.scope = outer }()
	switch s := s.(type) {
	case *ast.WhileStmt:
		condition := frame{names: f.names}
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

// bound rewrites the start, limit or step of a loop, which may be a string.
func (r *rewriter) bound(e ast.Expr, f *frame) ast.Expr {
	switch e.(type) {
	case nil, *ast.NumberExpr, *ast.UnaryLenOpExpr, *ast.UnaryMinusOpExpr, *ast.ArithmeticOpExpr:
		return r.expr(e, f)
	}
	return single(call(boundName, e, single(r.expr(e, f))))
}

// hoistIterator evaluates a loop's three values before the loop. In its head the compiler overwrites the results of inner
// calls, and leaves old values where fewer than three are given.
func hoistIterator(s *ast.GenericForStmt) ast.Stmt {
	names := []string{"(iterator)", "(state)", "(control)"}
	first := declaration(s, names, s.Exprs...)
	s.Exprs = nil
	for _, name := range names {
		s.Exprs = append(s.Exprs, variable(name, s))
	}
	return doBlock(s, first, s)
}

// endScopeBeforeLabels puts what precedes a block's last labels into a block of its own. A goto may pass declarations on
// its way to such a label, and still may once the label is followed by a mark.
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
