package lua

import (
	"slices"
	"strconv"

	"github.com/yuin/gopher-lua/ast"
)

// The rewriter (rewrite.go) edits a script's syntax tree before gopher-lua compiles it, to count memory and to avoid
// bugs of that compiler. This file handles assignments. For example, `a, b = b, a` becomes `do local v0, v1 = b, a; b =
// v1; a = v0 end`.
//
// r.inRegister reports whether an expression is a local variable of the current function. In `t[n] = g()`, Lua reads
// such a t or n late: after it has called g. The parameter f is the enclosing block, which sums up the memory cost of
// its statements. Generated variables have names in parentheses, which no script can use.
//
// A new node takes its line number from an existing node, pos: declaration(pos, names, values...), variable(name, pos),
// call(helper, pos, args...), doBlock(pos, statements...) and at(node, pos). single(e) is Lua's (e): exactly one value.

// assign rewrites an assignment in the syntax tree, so that it is evaluated in Lua 5.1's order and new table fields
// count against the memory limit. Where gopher-lua would miscompile the assignment, it uses temporary variables.
func (r *rewriter) assign(s *ast.AssignStmt, f *frame) ast.Stmt {
	r.exprs(s.Lhs, f)
	r.exprs(s.Rhs, f)
	if len(s.Lhs) == 1 && len(s.Rhs) == 1 && r.canAssignDirectly(s.Lhs[0], s.Rhs[0]) {
		return assignment(s.Lhs[0], s.Rhs[0])
	}
	return r.assignInSteps(s)
}

// canAssignDirectly reports whether a value can go to its target without a temporary.
func (r *rewriter) canAssignDirectly(target, value ast.Expr) bool {
	if field, ok := target.(*ast.AttrGetExpr); ok {
		// The assignment becomes set(t, n, g()), which reads t and n early. That is wrong if g can change them.
		readsLate := r.inRegister(field.Object) || r.inRegister(field.Key)
		return !readsLate || (hasNoSideEffects(field.Key) && hasNoSideEffects(value))
	}
	switch value.(type) {
	case *ast.LogicalOpExpr, *ast.FuncCallExpr, *ast.Comma3Expr:
		// The compiler would compute these in the local's register, and overwrite it or the next locals too early.
		return !r.inRegister(target)
	}
	return true
}

// hasNoSideEffects reports whether an expression is a constant or a name, so that evaluating it changes nothing.
func hasNoSideEffects(e ast.Expr) bool {
	return isConstant(e) || is[*ast.IdentExpr](e)
}

func isConstant(e ast.Expr) bool {
	_, constant := constantTruth(e)
	return constant
}

// assignInSteps evaluates tables, keys and values from left to right, and then assigns from right to left, as Lua does.
func (r *rewriter) assignInSteps(s *ast.AssignStmt) ast.Stmt {
	if len(s.Lhs) > maxLocals {
		r.err = errTooManyTargets
		return s
	}
	var steps []ast.Stmt
	moveToTemporary := func(e *ast.Expr) {
		name := "(place " + strconv.Itoa(len(steps)) + ")"
		steps = append(steps, declaration(*e, []string{name}, *e))
		*e = variable(name, *e)
	}
	var late []*ast.Expr // tables and keys that are local variables
	var values []string
	for i, target := range s.Lhs {
		values = append(values, "(value "+strconv.Itoa(i)+")")
		switch target := target.(type) {
		case *ast.AttrGetExpr:
			for _, part := range []*ast.Expr{&target.Object, &target.Key} {
				if r.inRegister(*part) {
					late = append(late, part)
				} else if !isConstant(*part) {
					moveToTemporary(part)
				}
			}
		case *ast.IdentExpr:
			for _, part := range late {
				if isName(*part, target.Value) {
					moveToTemporary(part) // `t[i], i = …` uses the old i
				}
			}
		}
	}
	steps = append(steps, declaration(s, values, s.Rhs...))
	for i, target := range slices.Backward(s.Lhs) {
		steps = append(steps, assignment(target, variable(values[i], target)))
	}
	return doBlock(s, steps...)
}

// assignment builds a statement that sets one variable or field. A field is set by a helper that counts its memory.
func assignment(target, value ast.Expr) ast.Stmt {
	if field, ok := target.(*ast.AttrGetExpr); ok {
		return at(&ast.FuncCallStmt{Expr: call(setName, target, field.Object, field.Key, single(value))}, target)
	}
	return at(&ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{value}}, target)
}
