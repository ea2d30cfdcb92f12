package lua

import (
	"errors"
	"strconv"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// The interpreter has no limit of memory, and no place to put one: `s = s .. s` and `t[50000000] = 1` are single
// instructions. So the syntax tree is rewritten before it is compiled: what allocates becomes a call of a function that
// charges the meter. What the interpreter would compute differently from Lua 5.1 is rewritten too. The functions have
// names that no script can write.
const (
	concatName = "(..)"     // (..)(a, b, c) is a .. b .. c
	setName    = "([]=)"    // ([]=)(t, k, v) is t[k] = v
	fillName   = "({})"     // makes a table; see listItem
	chargeName = "(charge)" // (charge)(n) charges what a block makes: its tables and functions
	boundName  = "(bound)"  // see loopBound
	moduloName = "(%)"      // see operator.call
	powerName  = "(^)"
	lengthName = "(#)" // see denseKeys
)

// hiddenNames are in the order of hiddenFunctions.
var hiddenNames = []string{concatName, setName, fillName, chargeName, boundName, moduloName, powerName, lengthName}

func (s *session) hiddenFunctions() []lua.LValue {
	functions := make([]lua.LValue, 0, len(hiddenNames))
	for _, f := range []lua.LGFunction{s.concat, s.set, s.fill, s.charge, loopBound, modulo.call, exponentiation.call, lengthOperator} {
		functions = append(functions, s.state.NewFunction(f))
	}
	return functions
}

// What the things that a block makes cost, in bytes, at most: measured, see TestScenarioWhatIsChargedCoversWhatIsUsed.
const (
	tableCost   = 128
	namesCost   = 500 // of a table that has named fields
	itemCost    = 360 // of what a constructor puts into a table
	fieldCost   = 200 // of a field that is added to it later
	closureCost = 160
	upvalueCost = 80
)

// maxNesting bounds how deep expressions and blocks nest: the compiler recurses over them.
const maxNesting = 400

var (
	errTooDeep        = errors.New("expressions or blocks are nested too deeply")
	errTooManyTargets = errors.New("an assignment has too many variables")
)

// instrument makes the chunk that is compiled: a function that takes the charging functions and returns the script.
func instrument(chunk []ast.Stmt) ([]ast.Stmt, error) {
	r := &rewriter{scope: scope{locals: []string{"arg"}}}
	var outer frame
	main := &ast.FunctionExpr{ParList: &ast.ParList{HasVargs: true}, Stmts: r.block(chunk, &outer)}
	line, last := 1, 1
	if len(chunk) > 0 {
		line, last = chunk[0].Line(), chunk[len(chunk)-1].LastLine()+1
	}
	main.SetLine(line)
	main.SetLastLine(last)
	functions := declaration(main, hiddenNames, at(&ast.Comma3Expr{}, main))
	return []ast.Stmt{functions, at(&ast.ReturnStmt{Exprs: []ast.Expr{main}}, main)}, r.err
}

// at gives a new node the place of one that it stands for.
func at[N ast.PositionHolder](n N, like ast.PositionHolder) N {
	n.SetLine(like.Line())
	n.SetLastLine(max(like.Line(), like.LastLine()))
	return n
}

type rewriter struct {
	scope
	depth int
	err   error
}

// frame is a block of statements: what it makes each time that it is entered, in bytes.
type frame struct {
	cost  int
	names map[string]bool // identifiers in it, of functions inside too: what a closure may capture
}

func (f *frame) name(n string) {
	if f.names == nil {
		f.names = map[string]bool{}
	}
	f.names[n] = true
}

func (r *rewriter) enter() bool {
	if r.depth++; r.depth > maxNesting {
		r.err = errTooDeep
		return false
	}
	return true
}

func is[N any](node any) bool {
	_, ok := node.(N)
	return ok
}

func variable(name string, like ast.PositionHolder) ast.Expr {
	return at(&ast.IdentExpr{Value: name}, like)
}

// numeral writes a number so that the compiler reads it exactly.
func numeral(n float64, like ast.PositionHolder) ast.Expr {
	return at(&ast.NumberExpr{Value: strconv.FormatFloat(n, 'e', -1, 64)}, like)
}

func call(name string, like ast.PositionHolder, args ...ast.Expr) *ast.FuncCallExpr {
	return at(&ast.FuncCallExpr{Func: variable(name, like), Args: args}, like)
}

func declaration(like ast.PositionHolder, names []string, values ...ast.Expr) ast.Stmt {
	return at(&ast.LocalAssignStmt{Names: names, Exprs: values}, like)
}

func doBlock(like ast.PositionHolder, stmts ...ast.Stmt) ast.Stmt {
	return at(&ast.DoBlockStmt{Stmts: stmts}, like)
}

// charge is the statement that pays for cost bytes, or none.
func charge(cost int, like ast.PositionHolder) []ast.Stmt {
	if cost == 0 {
		return nil
	}
	return []ast.Stmt{at(&ast.FuncCallStmt{Expr: call(chargeName, like, numeral(float64(cost), like))}, like)}
}

// block rewrites statements and puts the charge for what they make in front, and behind each label that they can be
// repeated from.
func (r *rewriter) block(stmts []ast.Stmt, in *frame) []ast.Stmt {
	if len(stmts) == 0 {
		return stmts
	}
	return r.blockUntil(endScopeBeforeLabels(stmts), nil, in)
}

// blockUntil is block with the condition of a repeat, which sees the block's locals; nil is none.
func (r *rewriter) blockUntil(stmts []ast.Stmt, until *ast.Expr, in *frame) []ast.Stmt {
	outer := r.scope
	defer func() { r.scope, r.depth = outer, r.depth-1 }()
	if !r.enter() {
		return stmts
	}
	if in.names == nil {
		in.names = map[string]bool{}
	}
	own := frame{names: in.names}
	var rewritten []ast.Stmt
	for _, s := range stmts {
		rewritten = append(rewritten, r.stmt(s, &own)...)
	}
	if until != nil {
		*until = nonConstantCondition(r.expr(*until, &own))
	}
	if len(stmts) == 0 {
		return charge(own.cost, *until)
	}
	out := charge(own.cost, stmts[0])
	for i, s := range rewritten {
		out = append(out, s)
		if !is[*ast.LabelStmt](s) {
			continue
		}
		out = append(out, markerStatement(closeMark, s))
		if i < len(rewritten)-1 {
			out = append(out, charge(own.cost, s)...)
		}
	}
	return out
}

func (r *rewriter) stmt(s ast.Stmt, f *frame) []ast.Stmt {
	switch s := s.(type) {
	case *ast.AssignStmt:
		return []ast.Stmt{r.assign(s, f)}
	case *ast.LocalAssignStmt:
		r.local(s, f)
	case *ast.FuncCallStmt:
		s.Expr = r.expr(s.Expr, f)
	case *ast.DoBlockStmt:
		s.Stmts = r.block(s.Stmts, f)
	case *ast.IfStmt:
		s.Condition = nonConstantCondition(r.expr(s.Condition, f))
		s.Then = r.block(s.Then, f)
		s.Else = r.block(s.Else, f)
	case *ast.WhileStmt, *ast.RepeatStmt, *ast.NumberForStmt, *ast.GenericForStmt:
		return []ast.Stmt{r.loop(s, f), markerStatement(closeMark, s)}
	case *ast.BreakStmt:
		return []ast.Stmt{markerStatement(closeMark, s), s}
	case *ast.GotoStmt:
		return []ast.Stmt{markerStatement(skipMark, s), s} // its first instruction closes upvalues
	case *ast.FuncDefStmt:
		f.cost += fieldCost
		if s.Name.Func != nil {
			s.Name.Func = r.expr(s.Name.Func, f)
			r.function(s.Func, f)
		} else {
			s.Name.Receiver = r.expr(s.Name.Receiver, f)
			r.function(s.Func, f, "self")
		}
	case *ast.ReturnStmt:
		r.exprs(s.Exprs, f)
	}
	return []ast.Stmt{s}
}

func (r *rewriter) exprs(list []ast.Expr, f *frame) {
	for i := range list {
		list[i] = r.expr(list[i], f)
	}
}

// function rewrites the body of a function and charges the block for the closure.
func (r *rewriter) function(e *ast.FunctionExpr, f *frame, implicit ...string) {
	outer := r.scope
	r.own = len(r.locals)
	r.declare(implicit...)
	r.declare(e.ParList.Names...)
	if e.ParList.HasVargs {
		r.declare("arg")
	}
	var inner frame
	e.Stmts = r.block(e.Stmts, &inner)
	r.scope = outer
	f.cost += closureCost + upvalueCost*(len(inner.names)+4)
	for n := range inner.names {
		f.name(n)
	}
}

// single makes an expression give exactly one value, as where it stood before.
func single(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
	return e
}

// many reports whether an expression at the end of a list may give any number of values.
func many(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}
