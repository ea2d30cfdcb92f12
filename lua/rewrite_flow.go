package lua

import "github.com/yuin/gopher-lua/ast"

// The rewriter (rewrite.go) edits a script's syntax tree before gopher-lua compiles it, to count the memory that the script
// allocates and to avoid bugs of that compiler. This file rewrites loops.
//
// r.expr and r.block rewrite a loop's expressions and body. r.expr adds the bytes that an expression allocates to the cost
// of a frame, which stands for the enclosing block. The script is charged that cost each time it enters the block.
// Functions that build a node, such as declaration and doBlock, take an existing node for its line number.

// loop rewrites a loop of any kind.
func (r *rewriter) loop(s ast.Stmt, enclosing *frame) ast.Stmt {
	outer := r.scope
	defer func() { r.scope = outer }() // the loop's variables are not visible after it
	switch s := s.(type) {
	case *ast.WhileStmt:
		r.whileLoop(s, enclosing)
	case *ast.RepeatStmt:
		s.Stmts = r.blockUntil(s.Stmts, &s.Condition, enclosing)
	case *ast.NumberForStmt:
		s.Init, s.Limit, s.Step = r.bound(s.Init, enclosing), r.bound(s.Limit, enclosing), r.bound(s.Step, enclosing)
		r.declare(s.Name)
		s.Stmts = r.block(s.Stmts, enclosing)
	case *ast.GenericForStmt:
		r.exprs(s.Exprs, enclosing)
		r.declare(s.Names...)
		s.Stmts = r.block(s.Stmts, enclosing)
		return hoistIterator(s)
	}
	return s
}

// whileLoop rewrites a while loop. Its condition may allocate memory at every test, as in `while f({}) do`. So the enclosing
// block is charged for the first test, and each iteration for the next test.
func (r *rewriter) whileLoop(s *ast.WhileStmt, enclosing *frame) {
	condition := frame{names: enclosing.names} // like the enclosing block, but with a separate cost
	s.Condition = r.expr(s.Condition, &condition)
	if !is[*ast.TrueExpr](s.Condition) { // the compiler mishandles constant conditions, but `while true` has no test at all
		s.Condition = nonConstantCondition(s.Condition)
	}
	enclosing.cost += condition.cost
	s.Stmts = append(charge(condition.cost, s), r.block(s.Stmts, enclosing)...)
}

// bound rewrites the start, limit or step of a numeric loop. Lua accepts `for i = 1, "3"`, so an expression that may be a
// string is wrapped in a call of the helper boundName, which converts it.
func (r *rewriter) bound(e ast.Expr, enclosing *frame) ast.Expr {
	switch e.(type) {
	case nil, *ast.NumberExpr, *ast.UnaryLenOpExpr, *ast.UnaryMinusOpExpr, *ast.ArithmeticOpExpr:
		return r.expr(e, enclosing)
	}
	value := single(r.expr(e, enclosing)) // single keeps only the first result of a call
	return single(call(boundName, e, value))
}

// hoistIterator turns `for k in pairs(t) do … end` into:
//
//	do
//	  local iterator, state, control = pairs(t)
//	  for k in iterator, state, control do … end
//	end
//
// In the loop's head, the compiler would overwrite the results of nested calls, and leave stale values if fewer than three
// are given. The real names have parentheses, so that they cannot clash with the script's names.
func hoistIterator(s *ast.GenericForStmt) ast.Stmt {
	names := []string{"(iterator)", "(state)", "(control)"}
	first := declaration(s, names, s.Exprs...)
	s.Exprs = nil
	for _, name := range names {
		s.Exprs = append(s.Exprs, variable(name, s))
	}
	return doBlock(s, first, s)
}

// endScopeBeforeLabels turns `BODY ::continue::` into `do BODY end ::continue::`.
//
// Lua lets `goto continue` jump over a local declaration only if nothing follows the label in its block. But the rewriter adds
// a statement after each label, to work around the compiler's handling of locals that closures have captured. With BODY in
// a block of its own, its locals end before the label, so the jump stays legal.
func endScopeBeforeLabels(stmts []ast.Stmt) []ast.Stmt {
	end := len(stmts)
	for end > 0 && is[*ast.LabelStmt](stmts[end-1]) {
		end--
	}
	body, labels := stmts[:end], stmts[end:]
	if len(body) == 0 || len(labels) == 0 {
		return stmts
	}
	return append([]ast.Stmt{doBlock(body[0], body...)}, labels...)
}
