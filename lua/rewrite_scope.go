package lua

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

// The rewriter (rewrite.go) edits a script's syntax tree before gopher-lua compiles it, to count memory and to avoid
// bugs of that compiler. This file tracks local variables and handles their declarations. The parameter f is the
// enclosing block, which sums up the memory cost of its statements. Generated variables have names in parentheses,
// which no script can use.

// scope tracks the visible local variables while the rewriter (rewrite.go) walks a script's syntax tree.
type scope struct {
	locals []string // the outermost first
	own    int      // the index in locals of the innermost function's first variable
}

// maxLocals is more than the compiler accepts in a function.
const maxLocals = 256

func (s *scope) declare(names ...string) {
	room := maxLocals - len(s.locals[s.own:]) // keeps searches short in a script that will be refused
	s.locals = append(s.locals, names[:min(room, len(names))]...)
}

// inRegister reports whether an expression is a local of the innermost function, which lives in a VM register. Lua
// reads such a variable only when it performs the operation: if f changes n, `t[n] = f()` uses the new value.
func (s *scope) inRegister(e ast.Expr) bool {
	name, ok := e.(*ast.IdentExpr)
	return ok && slices.Contains(s.locals[s.own:], name.Value)
}

// local rewrites a declaration.
func (r *rewriter) local(s *ast.LocalAssignStmt, f *frame) []ast.Stmt {
	isLocalFunction := s.LastLine() != 0 // the parser leaves no other trace of `local function f`
	if isLocalFunction {
		r.declare(s.Names...)
		r.exprs(s.Exprs, f)
		return []ast.Stmt{s}
	}
	defer r.declare(s.Names...)
	if len(s.Names) == 1 && len(s.Exprs) == 1 {
		return r.singleLocal(s, f)
	}
	r.exprs(s.Exprs, f)
	return []ast.Stmt{s}
}

// singleLocal rewrites `local g = value`. In Lua, a g inside the value means an outer g, but gopher-lua takes the new one if
// the value is a function. The rewrite hides the new g, yet lets the function call itself if no outer g exists:
//
//	local g = function() … end, nil                            -- if it does not call g
//	local SELF = function() (g or SELF)() end; local g = SELF  -- if it does; SELF is selfName("g")
func (r *rewriter) singleLocal(s *ast.LocalAssignStmt, f *frame) []ast.Stmt {
	itself := selfName(s.Names[0])
	outer := r.scope
	if is[*ast.FunctionExpr](s.Exprs[0]) {
		r.declare(itself)
	}
	r.exprs(s.Exprs, f)
	r.scope = outer
	if !is[*ast.FunctionExpr](s.Exprs[0]) { // r.exprs may have replaced the value
		return []ast.Stmt{s}
	}
	if callsItself := f.names[itself]; callsItself { // f.names has the identifiers that the block uses
		return []ast.Stmt{declaration(s, []string{itself}, s.Exprs...), declaration(s, s.Names, variable(itself, s))}
	}
	// With a second value, the compiler no longer treats the statement as `local function`.
	s.Exprs = append(s.Exprs, at(&ast.NilExpr{}, s))
	return []ast.Stmt{s}
}

// selfName is the generated variable through which the function in `local name = function…` can call itself.
func selfName(name string) string { return "(function " + name + ")" }

// callee rewrites the g in `local g = function() g() end` to `(g or SELF)`. Without an outer g, standard Lua would fail, but
// existing sites rely on the recursion.
func (r *rewriter) callee(e ast.Expr) ast.Expr {
	name, ok := e.(*ast.IdentExpr)
	if !ok || slices.Contains(r.locals, name.Value) || !slices.Contains(r.locals, selfName(name.Value)) {
		return e
	}
	return at(&ast.LogicalOpExpr{Operator: "or", Lhs: e, Rhs: variable(selfName(name.Value), e)}, e)
}
