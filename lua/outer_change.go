package lua

import (
	"cmp"
	"maps"
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// A script can group work with step(name, fn), and a resume does not repeat the work of a completed step. But fn may
// also have set a variable that later code needs, as in step("count", function() total = 3 end). If fn cannot be
// replayed from the journal, repeatStep uses this file to search its source for such modifications.
//
// The search tracks which tables and functions each variable and field may hold, so aliases make no difference. It takes
// every branch, and an assignment only adds possibilities. It may therefore report a modification that never happens.
// outer_change_values.go has the model of values, and outer_change_calls.go follows calls.

// findOuterChange returns a line at which a step's function, or a function that it calls, may modify a variable or
// table from outside the step. It returns 0 if the source shows none.
func (s *session) findOuterChange(f *lua.LFunction) (line int) {
	c := &changeSearch{
		s: s, file: f.Proto.SourceName, line: max(f.Proto.LineDefined, 1),
		held: map[valueSlot]referents{}, captured: map[sourceFunction]visibleNames{},
	}
	c.indexDefinitions()
	c.indexBuiltins()
	for c.grown = true; c.grown && c.found == 0; { // in a loop, a later assignment affects earlier statements
		c.grown = false
		c.visited = map[any]bool{}
		c.call(&ast.FuncCallExpr{}, referents{f: true}, referentList{})
	}
	return c.found
}

// changeSearch is the state of findOuterChange.
type changeSearch struct {
	s           *session
	definitions map[definitionLine][]*ast.FunctionExpr
	builtins    map[any]string // the names of the Go functions that callBuiltin knows
	held        map[valueSlot]referents
	captured    map[sourceFunction]visibleNames // the locals around each function that the step creates

	grown   bool         // this pass has added to held
	visited map[any]bool // the functions and metatables that this pass has searched

	file  string // the step's file
	line  int    // the current line in that file; inside a required file, the line of the call
	found int    // the line of the first modification, or 0
}

func (c *changeSearch) reportChange() { c.found = cmp.Or(c.found, c.line) }

// visibleNames resolves the variables at one place in the source.
type visibleNames struct {
	function sourceFunction
	locals   map[string]valueSlot
}

// declare returns the names that are visible after a declaration.
func (c *changeSearch) declare(in visibleNames, declaration any, names []string, values referentList) visibleNames {
	locals := map[string]valueSlot{}
	maps.Copy(locals, in.locals)
	for i, name := range names {
		locals[name] = valueSlot{declaration, name}
		c.hold(locals[name], values.at(i))
	}
	return visibleNames{in.function, locals}
}

// searchBlock returns the names that are visible at the end of the block.
func (c *changeSearch) searchBlock(in visibleNames, block []ast.Stmt) visibleNames {
	for _, statement := range block {
		if in.function.within.Proto.SourceName == c.file {
			c.line = cmp.Or(statement.Line(), c.line)
		}
		local, declares := statement.(*ast.LocalAssignStmt)
		if !declares {
			c.searchStatement(in, statement)
			continue
		}
		if len(local.Names) == 1 && len(local.Exprs) == 1 && is[*ast.FunctionExpr](local.Exprs[0]) {
			in = c.declare(in, local, local.Names, referentList{}) // a local function can call itself
		}
		in = c.declare(in, local, local.Names, c.evaluateList(in, local.Exprs...))
	}
	return in
}

func (c *changeSearch) searchStatement(in visibleNames, statement ast.Stmt) {
	switch n := statement.(type) {
	case *ast.AssignStmt:
		values := c.evaluateList(in, n.Rhs...)
		for i, target := range n.Lhs {
			c.assign(in, target, values.at(i))
		}
	case *ast.FuncDefStmt:
		target := n.Name.Func
		if target == nil { // function t:method()
			target = &ast.AttrGetExpr{Object: n.Name.Receiver, Key: &ast.StringExpr{Value: n.Name.Method}}
		}
		c.assign(in, target, c.evaluate(in, n.Func))
	case *ast.FuncCallStmt:
		c.evaluate(in, n.Expr)
	case *ast.ReturnStmt:
		c.hold(valueSlot{in.function, returnedSlot}, c.evaluateList(in, n.Exprs...).all())
	case *ast.DoBlockStmt:
		c.searchBlock(in, n.Stmts)
	case *ast.IfStmt:
		c.evaluate(in, n.Condition)
		c.searchBlock(in, n.Then)
		c.searchBlock(in, n.Else)
	case *ast.WhileStmt:
		c.evaluate(in, n.Condition)
		c.searchBlock(in, n.Stmts)
	case *ast.RepeatStmt:
		c.evaluate(c.searchBlock(in, n.Stmts), n.Condition)
	case *ast.NumberForStmt:
		c.evaluateList(in, n.Init, n.Limit, n.Step)
		c.searchBlock(c.declare(in, n, []string{n.Name}, referentList{}), n.Stmts)
	case *ast.GenericForStmt:
		c.searchBlock(c.declare(in, n, n.Names, c.loopValues(in, n)), n.Stmts)
	}
}

// loopValues returns what the variables of a for loop may hold. For pairs and ipairs, it keeps keys and values apart.
func (c *changeSearch) loopValues(in visibleNames, loop *ast.GenericForStmt) referentList {
	values := c.evaluateList(in, loop.Exprs...)
	tables, results := referents{}, referents{}
	for f := range values.at(0) {
		if iterator, ok := f.(tableIterator); ok {
			tables[iterator.table] = true
		} else {
			maps.Copy(results, c.call(loop.Exprs[0], referents{f: true}, values.from(1)))
		}
	}
	keys := unionOf(results, c.rawField(tables, keysSlot))
	return referentList{first: []referents{keys}, rest: unionOf(results, c.rawField(tables, computedSlot))}
}

func (c *changeSearch) assign(in visibleNames, target ast.Expr, value referents) {
	if field, isField := target.(*ast.AttrGetExpr); isField {
		tables := c.evaluate(in, field.Object)
		c.setField(tables, keysSlot, c.evaluate(in, field.Key))
		c.setField(tables, fieldSlot(field.Key), value)
	} else if local, isLocal := in.locals[lastName(target)]; isLocal {
		c.hold(local, value)
	} else {
		c.reportChange()
	}
}

func (c *changeSearch) evaluateList(in visibleNames, exprs ...ast.Expr) (list referentList) {
	for i, e := range exprs {
		value := c.evaluate(in, e)
		list.first = append(list.first, value)
		if i == len(exprs)-1 && (is[*ast.FuncCallExpr](e) || is[*ast.Comma3Expr](e)) {
			list.rest = value
		}
	}
	return list
}

// evaluate searches the calls in an expression, and returns what the expression may refer to.
func (c *changeSearch) evaluate(in visibleNames, expr ast.Expr) referents {
	switch e := expr.(type) {
	case *ast.IdentExpr:
		return c.variable(in, e.Value)
	case *ast.Comma3Expr:
		return c.held[valueSlot{in.function, varargsSlot}]
	case *ast.AttrGetExpr:
		c.evaluate(in, e.Key)
		return c.field(c.evaluate(in, e.Object), fieldSlot(e.Key))
	case *ast.TableExpr:
		table := referents{e: true}
		for _, field := range e.Fields {
			c.setField(table, keysSlot, c.evaluate(in, field.Key))
			c.setField(table, fieldSlot(field.Key), c.evaluate(in, field.Value))
		}
		return table
	case *ast.FunctionExpr:
		f := sourceFunction{e, in.function.within}
		c.captured[f] = in
		return referents{f: true}
	case *ast.FuncCallExpr:
		args := c.evaluateList(in, e.Args...)
		if e.Receiver == nil {
			return c.call(e, c.evaluate(in, e.Func), args)
		}
		self := c.evaluate(in, e.Receiver)
		args.first = slices.Insert(args.first, 0, self)
		return c.call(e, c.field(self, e.Method), args)
	}
	return c.evaluateOperator(in, expr)
}

// evaluateOperator assumes that a metamethod such as __add may return an operand.
func (c *changeSearch) evaluateOperator(in visibleNames, expr ast.Expr) referents {
	switch e := expr.(type) {
	case *ast.LogicalOpExpr:
		return c.evaluateList(in, e.Lhs, e.Rhs).all()
	case *ast.ArithmeticOpExpr:
		return c.evaluateList(in, e.Lhs, e.Rhs).all()
	case *ast.UnaryMinusOpExpr:
		return c.evaluate(in, e.Expr)
	case *ast.StringConcatOpExpr:
		c.evaluateList(in, e.Lhs, e.Rhs)
	case *ast.RelationalOpExpr:
		c.evaluateList(in, e.Lhs, e.Rhs)
	case *ast.UnaryNotOpExpr:
		c.evaluate(in, e.Expr)
	case *ast.UnaryLenOpExpr:
		c.evaluate(in, e.Expr)
	}
	return nil
}

func (c *changeSearch) variable(in visibleNames, name string) referents {
	if local, isLocal := in.locals[name]; isLocal {
		return c.held[local]
	}
	f := in.function.within
	if i := slices.Index(f.Proto.DbgUpvalues, name); i >= 0 {
		return c.outerValue(f.Upvalues[i].Value())
	}
	return c.field(referents{c.s.state.G.Global: true}, name)
}
