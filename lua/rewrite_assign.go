package lua

import (
	"slices"
	"strconv"

	"github.com/yuin/gopher-lua/ast"
)

// pxrun rewrites each assignment of a script before gopher-lua compiles it, for two reasons:
//
//  1. A new table field must count against the memory limit. So `t[k] = v` becomes a call of a helper: set(t, k, v).
//  2. gopher-lua miscompiles some assignments. They are split into simple steps, with temporary variables. For example,
//     `a, b = b, a` becomes `do local v0, v1 = b, a; b = v1; a = v0 end`.
//
// The result must keep Lua's order of evaluation, which has one oddity. In `t[k] = g()`, Lua normally reads t and k before it
// calls g. But if they are local variables of the current function (r.inRegister), it reads them late, after the call.
//
// The rewriter also tracks which local variables are visible, and corrects one kind of declaration that gopher-lua gets wrong:
//
//	local g = function() g() end
//
// In standard Lua, the new g is visible only after this statement, so the function calls an outer g. In gopher-lua, it would
// call itself.

// assign rewrites the expressions on both sides of an assignment, and then the assignment itself. f is the enclosing block.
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

// assignInSteps evaluates the left side, then the right side, and finally assigns from right to left, as Lua does. The names of
// the temporary variables are in parentheses, so that no script can use them.
func (r *rewriter) assignInSteps(s *ast.AssignStmt) ast.Stmt {
	if len(s.Lhs) > maxLocals {
		r.err = errTooManyTargets
		return s
	}
	steps := r.saveTablesAndKeys(s.Lhs)
	var values []string
	for i := range s.Lhs {
		values = append(values, "(value "+strconv.Itoa(i)+")")
	}
	steps = append(steps, declaration(s, values, s.Rhs...)) // local v0, v1 = …
	for i, target := range slices.Backward(s.Lhs) {
		steps = append(steps, assignment(target, variable(values[i], target))) // target = vi
	}
	return doBlock(s, steps...)
}

// saveTablesAndKeys evaluates the parts of the targets that Lua reads early. For the target `f().x`, it returns the statement
// `local p0 = f()`, and changes the target to `p0.x`.
func (r *rewriter) saveTablesAndKeys(targets []ast.Expr) (steps []ast.Stmt) {
	moveToTemporary := func(e *ast.Expr) {
		name := "(place " + strconv.Itoa(len(steps)) + ")"
		steps = append(steps, declaration(*e, []string{name}, *e))
		*e = variable(name, *e)
	}
	var readLate []*ast.Expr
	for _, target := range targets {
		switch target := target.(type) {
		case *ast.AttrGetExpr:
			for _, part := range []*ast.Expr{&target.Object, &target.Key} {
				if r.inRegister(*part) {
					readLate = append(readLate, part)
				} else if !isConstant(*part) {
					moveToTemporary(part)
				}
			}
		case *ast.IdentExpr:
			// In `t[i], i = …`, i is assigned first, but t[i] must use the old i. So this local is read early after all.
			for _, part := range readLate {
				if isName(*part, target.Value) {
					moveToTemporary(part)
				}
			}
		}
	}
	return steps
}

// assignment builds `set(t, k, (value))` for a field, and `target = value` for a variable. Both get the target's line number.
func assignment(target, value ast.Expr) ast.Stmt {
	if field, ok := target.(*ast.AttrGetExpr); ok {
		return at(&ast.FuncCallStmt{Expr: call(setName, target, field.Object, field.Key, single(value))}, target)
	}
	return at(&ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{value}}, target)
}

// isLocalFunction recognizes the form `local function g`. The parser sets a last line only for this form.
func isLocalFunction(s *ast.LocalAssignStmt) bool { return s.LastLine() != 0 }

// local rewrites a `local` statement of a block, and makes its variables visible.
func (r *rewriter) local(s *ast.LocalAssignStmt, block *frame) {
	if isLocalFunction(s) { // in this form, standard Lua too lets the function see its own name
		r.declare(s.Names...)
		r.exprs(s.Exprs, block)
		return
	}
	r.exprs(s.Exprs, block)
	r.declare(s.Names...)
	// gopher-lua makes its mistake only if the function is the sole value, so `local g = function … end, nil` avoids it.
	if len(s.Exprs) == 1 && is[*ast.FunctionExpr](s.Exprs[0]) {
		s.Exprs = append(s.Exprs, at(&ast.NilExpr{}, s))
	}
}

// scope lists the local variables that are visible at the rewriter's current place. The rewriter embeds it.
type scope struct {
	locals []string // the outermost first
	own    int      // the index in locals of the innermost function's first variable
}

// maxLocals is more than the compiler accepts in a function.
const maxLocals = 256

// declare makes variables visible. It ignores those beyond maxLocals, which would only slow down the searches in a script
// that the compiler refuses anyway.
func (s *scope) declare(names ...string) {
	free := maxLocals - len(s.locals[s.own:])
	s.locals = append(s.locals, names[:min(free, len(names))]...)
}

// inRegister reports whether an expression is a local of the innermost function, which lives in a VM register. Lua
// reads such a variable only when it performs the operation: if f changes n, `t[n] = f()` uses the new value.
func (s *scope) inRegister(e ast.Expr) bool {
	name, ok := e.(*ast.IdentExpr)
	return ok && slices.Contains(s.locals[s.own:], name.Value)
}
