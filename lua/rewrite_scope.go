package lua

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

// The rewriter (rewrite.go) edits a script's syntax tree before gopher-lua compiles it. This file tracks which local variables
// are visible, and corrects one kind of declaration that gopher-lua gets wrong:
//
//	local g = function() g() end
//
// In standard Lua, the new g is visible only after this statement, so the function calls an outer g. In gopher-lua, it calls
// itself, and existing sites rely on that. The rewritten function calls an outer g if there is one, and otherwise itself:
//
//	local SELF = function() (g or SELF)() end
//	local g = SELF

// selfName returns the real name of SELF. Because of the parentheses, it cannot clash with a name in the script.
func selfName(name string) string { return "(function " + name + ")" }

// isLocalFunction recognizes the form `local function g`. The parser sets a last line only for this form.
func isLocalFunction(s *ast.LocalAssignStmt) bool { return s.LastLine() != 0 }

// local rewrites a `local` statement of a block, and makes its variables visible.
func (r *rewriter) local(s *ast.LocalAssignStmt, block *frame) []ast.Stmt {
	rewritten := []ast.Stmt{s}
	switch {
	case isLocalFunction(s): // in this form, standard Lua too lets the function see its own name
		r.declare(s.Names...)
		r.exprs(s.Exprs, block)
	case len(s.Names) == 1 && len(s.Exprs) == 1:
		rewritten = r.singleLocal(s, block)
		r.declare(s.Names...)
	default:
		r.exprs(s.Exprs, block)
		r.declare(s.Names...)
	}
	return rewritten
}

// singleLocal rewrites `local g = value`, so that the value cannot see the new g.
func (r *rewriter) singleLocal(s *ast.LocalAssignStmt, block *frame) []ast.Stmt {
	self := selfName(s.Names[0])
	value := r.rewriteWithSelf(s.Exprs[0], self, block)
	s.Exprs[0] = value
	if !is[*ast.FunctionExpr](value) {
		return []ast.Stmt{s}
	}
	if usesSelf := block.names[self]; usesSelf { // names has every identifier that occurs in the block
		return []ast.Stmt{
			declaration(s, []string{self}, value),      // local SELF = function … end
			declaration(s, s.Names, variable(self, s)), // local g = SELF
		}
	}
	// gopher-lua makes its mistake only if the function is the sole value, so `local g = function … end, nil` avoids it.
	s.Exprs = append(s.Exprs, at(&ast.NilExpr{}, s))
	return []ast.Stmt{s}
}

// rewriteWithSelf rewrites a value. If the value is a function, SELF is visible inside it, where callee looks for it.
func (r *rewriter) rewriteWithSelf(value ast.Expr, self string, block *frame) ast.Expr {
	withoutSelf := r.scope
	if is[*ast.FunctionExpr](value) {
		r.declare(self)
	}
	value = r.expr(value, block)
	r.scope = withoutSelf
	return value
}

// callee rewrites the g of a call g() to `(g or SELF)`, if SELF is visible and no local g is.
func (r *rewriter) callee(e ast.Expr) ast.Expr {
	name, ok := e.(*ast.IdentExpr)
	if !ok || slices.Contains(r.locals, name.Value) || !slices.Contains(r.locals, selfName(name.Value)) {
		return e
	}
	return at(&ast.LogicalOpExpr{Operator: "or", Lhs: e, Rhs: variable(selfName(name.Value), e)}, e)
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
