package lua

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

func (r *rewriter) expr(e ast.Expr, f *frame) ast.Expr {
	defer func() { r.depth-- }()
	if !r.enter() {
		return e
	}
	switch e := e.(type) {
	case *ast.NumberExpr:
		return r.number(e)
	case *ast.IdentExpr:
		f.name(e.Value)
	case *ast.AttrGetExpr:
		e.Object, e.Key = r.expr(e.Object, f), r.expr(e.Key, f)
	case *ast.TableExpr:
		return r.table(e, f)
	case *ast.FuncCallExpr:
		if e.Func != nil {
			e.Func = r.expr(e.Func, f)
		}
		if e.Receiver != nil {
			e.Receiver = r.expr(e.Receiver, f)
		}
		r.exprs(e.Args, f)
		r.observeFilter(e)
	case *ast.LogicalOpExpr:
		e.Lhs, e.Rhs = r.expr(e.Lhs, f), r.expr(e.Rhs, f)
		return foldLogical(e)
	case *ast.RelationalOpExpr:
		e.Lhs, e.Rhs = r.expr(e.Lhs, f), r.expr(e.Rhs, f)
	case *ast.ArithmeticOpExpr:
		e.Lhs, e.Rhs = r.expr(e.Lhs, f), r.expr(e.Rhs, f)
		return r.arithmetic(e)
	case *ast.StringConcatOpExpr:
		return r.concat(e, f)
	case *ast.UnaryMinusOpExpr:
		e.Expr = r.expr(e.Expr, f)
	case *ast.UnaryNotOpExpr:
		e.Expr = r.expr(e.Expr, f)
		return foldNot(e)
	case *ast.UnaryLenOpExpr:
		return single(call(lengthName, e, single(r.expr(e.Expr, f))))
	case *ast.FunctionExpr:
		r.function(e, f)
	}
	return e
}

// maxPieces is how many pieces one call of (..) takes.
const maxPieces = 50

// concat makes one call of a chain of `..`, which associates to the right; of a very long one, calls inside of calls.
func (r *rewriter) concat(e *ast.StringConcatOpExpr, f *frame) ast.Expr {
	pieces := []ast.Expr{r.expr(e.Lhs, f)}
	rest := e.Rhs
	for {
		next, ok := rest.(*ast.StringConcatOpExpr)
		if !ok {
			break
		}
		pieces = append(pieces, r.expr(next.Lhs, f))
		rest = next.Rhs
	}
	pieces = append(pieces, r.expr(rest, f))
	join := func(pieces []ast.Expr) ast.Expr {
		single(pieces[len(pieces)-1])
		return single(call(concatName, e, pieces...))
	}
	for len(pieces) > maxPieces {
		var joined []ast.Expr
		for part := range slices.Chunk(pieces, maxPieces) {
			joined = append(joined, join(part))
		}
		pieces = joined
	}
	return join(pieces)
}

// number rewrites a numeral, which the compiler would read as Go does: 0010 as 8, and 1e999 as no number.
func (r *rewriter) number(e *ast.NumberExpr) ast.Expr {
	n, ok := parseNumber(e.Value)
	if !ok {
		r.err = &parse.Error{Pos: ast.Position{Line: e.Line()}, Message: "malformed number", Token: e.Value}
	}
	return numeral(n, e)
}

// arithmetic makes calls of % and ^, which the interpreter rounds differently from Lua.
func (r *rewriter) arithmetic(e *ast.ArithmeticOpExpr) ast.Expr {
	right, _ := constantNumber(e.Rhs)
	switch {
	case e.Operator == "%":
		return r.operation(e, moduloName, modulo)
	case e.Operator == "^" && right != 2: // it gets a square right
		return r.operation(e, powerName, exponentiation)
	}
	return e
}

func (r *rewriter) operation(e *ast.ArithmeticOpExpr, name string, o operator) ast.Expr {
	a, leftKnown := constantNumber(e.Lhs)
	b, rightKnown := constantNumber(e.Rhs)
	switch {
	case leftKnown && rightKnown:
		return numeral(o.compute(a, b), e)
	case r.inRegister(e.Lhs) && !hasNoSideEffects(e.Rhs):
		return single(call(name, e, e.Lhs, e.Rhs, e.Lhs))
	}
	return single(call(name, e, e.Lhs, single(e.Rhs)))
}

func constantNumber(e ast.Expr) (float64, bool) {
	if n, ok := e.(*ast.NumberExpr); ok {
		return parseNumber(n.Value)
	}
	return 0, false
}
