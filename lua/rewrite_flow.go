package lua

import (
	"cmp"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// This file rewrites control flow (see rewrite.go): loops and conditions in the syntax tree, and jumps and tail calls in the
// compiled bytecode. r.expr adds the bytes that an expression allocates to the cost of a frame, which stands for the enclosing
// block. The script is charged that cost each time it enters the block. Functions that build a node, such as declaration and
// doBlock, take an existing node for its line number.
//
// gopher-lua miscompiles a backward jump whose target is another jump, so no statement may begin with a jump. A statement with a
// constant condition, such as `if false then`, would do so. Constants are therefore removed from conditions:
//
//	if false then      becomes  if 1 ~= 1 then
//	if nil or x then   becomes  if x then
//	if not true then   becomes  if false then, and so if 1 ~= 1 then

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

// The rewriter needs two VM instructions that Lua syntax cannot express. It inserts reads of these globals as markers,
// and patchBytecode replaces them after compilation.
const (
	closeMark = "(close)" // closes the upvalues of all locals that are out of scope
	skipMark  = "(skip)"  // skips the next instruction
)

// markerStatement returns a statement that compiles to one instruction, which reads the named global into the first
// free register.
func markerStatement(name string, like ast.PositionHolder) ast.Stmt {
	return doBlock(like, declaration(like, []string{name}, variable(name, like)))
}

// An instruction has its opcode in the top 6 bits. The low 18 bits are the index of a constant, or the distance of a
// jump plus jumpBias.
const (
	opcodeShift = 26
	wideOperand = 1<<18 - 1
	jumpBias    = wideOperand >> 1
)

func withOpcode(instruction uint32, opcode int) uint32 {
	return instruction&(1<<opcodeShift-1) | uint32(opcode)<<opcodeShift
}

// patchBytecode replaces the markers in a compiled function and its nested functions. It also turns tail calls into
// ordinary calls, which count against the depth limit: gopher-lua allows unlimited tail calls and lists each in an
// error's trace. Finally, it disables the table `arg` of variadic functions, which would be allocated at each call.
func patchBytecode(proto *lua.FunctionProto) {
	proto.IsVarArg &^= lua.VarArgNeedsArg
	for i, instruction := range proto.Code {
		switch int(instruction >> opcodeShift) {
		case lua.OP_TAILCALL:
			proto.Code[i] = withOpcode(instruction, lua.OP_CALL)
		case lua.OP_GETGLOBAL:
			switch proto.Constants[instruction&wideOperand].String() {
			case closeMark:
				proto.Code[i] = withOpcode(instruction, lua.OP_CLOSE)
			case skipMark:
				proto.Code[i] = withOpcode(jumpBias+1, lua.OP_JMP)
			}
		}
	}
	for i, called := range proto.DbgCalls {
		proto.DbgCalls[i].Name = cmp.Or(called.Name, "?") // a trace through t[""]() would panic
	}
	for _, inner := range proto.FunctionPrototypes {
		patchBytecode(inner)
	}
}
