package lua

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// findOuterChange searches the source of a Lua step for modifications of outer variables and tables, without running it.
// This file handles expressions. To evaluate one means to search the functions that it calls, and to return its
// "referents": the set of tables and functions that it may refer to. For `a or b`, that is the referents of both.
// Numbers and strings cannot be modified, so they have none.
//
// A "slot" is a local variable or a field, and c.slots has its referents. After `local t = {x = u}`, the slot t has the new
// table, and that table's slot x has the referents of u. Each table also has the slot keysSlot for its keys, and the slot
// unknownKeySlot for t[k], which may be any of its fields.

// closureExpr is an expression in one closure. In another closure, the same source may have other outer variables.
type closureExpr struct {
	closure *lua.LFunction
	expr    ast.Expr
}

// evaluate searches the calls in an expression, and returns its referents. Inside parallel(), a step is searched again whenever
// it continues. Earlier referents are kept, because the step may still hold a value that another item has removed from a variable.
func (c *changeSearch) evaluate(visible visibleNames, expr ast.Expr) referents {
	key := closureExpr{visible.function.closure, expr}
	values := unionOf(c.evaluateNow(visible, expr), c.evaluated[key])
	c.evaluated[key] = values
	for value := range values {
		c.checkMetatableOf(value) // It may have got a metatable since the earlier search.
	}
	return values
}

func (c *changeSearch) evaluateNow(visible visibleNames, expr ast.Expr) referents {
	switch e := expr.(type) {
	case *ast.IdentExpr:
		return c.variable(visible, e.Value)
	case *ast.Comma3Expr:
		return c.slots[valueSlot{visible.function, varargsSlot}]
	case *ast.AttrGetExpr:
		c.evaluate(visible, e.Key)
		return c.field(c.evaluate(visible, e.Object), fieldSlot(e.Key))
	case *ast.TableExpr:
		table := referents{e: true} // a new table is represented by its constructor
		for _, field := range e.Fields {
			c.setField(table, keysSlot, c.evaluate(visible, field.Key))
			c.setField(table, fieldSlot(field.Key), c.evaluate(visible, field.Value))
		}
		return table
	case *ast.FunctionExpr:
		f := sourceFunction{e, visible.function.closure}
		c.captured[f] = visible
		return referents{f: true}
	case *ast.FuncCallExpr:
		args := c.evaluateList(visible, e.Args...)
		if e.Receiver == nil {
			return c.call(e, c.evaluate(visible, e.Func), args)
		}
		self := c.evaluate(visible, e.Receiver)
		args = referentList{first: slices.Insert(args.first, 0, self), rest: args.rest}
		return c.call(e, c.field(self, e.Method), args)
	}
	return c.evaluateOperator(visible, expr)
}

// evaluateList returns the referents of each expression in list.first. A final call or "..." may yield any number of
// further values, for which list.rest stands.
func (c *changeSearch) evaluateList(visible visibleNames, exprs ...ast.Expr) referentList {
	list := referentList{written: exprs}
	for i, e := range exprs {
		value := c.evaluate(visible, e)
		list.first = append(list.first, value)
		if i == len(exprs)-1 && (is[*ast.FuncCallExpr](e) || is[*ast.Comma3Expr](e)) {
			list.rest = value
		}
	}
	return list
}

// evaluateOperator returns the operands of `and` and `or`. The operands of the other operators are only searched.
func (c *changeSearch) evaluateOperator(visible visibleNames, expr ast.Expr) referents {
	switch e := expr.(type) {
	case *ast.LogicalOpExpr:
		return c.evaluateList(visible, e.Lhs, e.Rhs).all()
	case *ast.ArithmeticOpExpr:
		c.evaluateList(visible, e.Lhs, e.Rhs)
	case *ast.UnaryMinusOpExpr:
		c.evaluate(visible, e.Expr)
	case *ast.StringConcatOpExpr:
		c.evaluateList(visible, e.Lhs, e.Rhs)
	case *ast.RelationalOpExpr:
		c.evaluateList(visible, e.Lhs, e.Rhs)
	case *ast.UnaryNotOpExpr:
		c.evaluate(visible, e.Expr)
	case *ast.UnaryLenOpExpr:
		c.evaluate(visible, e.Expr)
	}
	return nil
}

// variable looks a name up as Lua does: among the local variables, and then among the globals.
func (c *changeSearch) variable(visible visibleNames, name string) referents {
	if values, isLocal := c.localVariable(visible, name); isLocal {
		return values
	}
	// Inside `local f = function`, f() calls the function itself if there is no global f: see rewrite_scope.go.
	itself, _ := c.localVariable(visible, selfName(name))
	return unionOf(c.global(name), itself)
}

// localVariable finds a local variable of the step, or one from outside the step that the function has captured.
func (c *changeSearch) localVariable(visible visibleNames, name string) (values referents, found bool) {
	if local, isLocal := visible.locals[name]; isLocal {
		return c.slots[local], true
	}
	f := visible.function.closure // a real closure, whose outer variables can be inspected
	if i := slices.Index(f.Proto.DbgUpvalues, name); i >= 0 {
		return unionOf(c.outerValue(f.Upvalues[i].Value()), c.slots[c.outerSlot(visible, name)]), true
	}
	return nil, false
}

// outerSlot returns the slot of a captured or global variable.
func (c *changeSearch) outerSlot(visible visibleNames, name string) valueSlot {
	f := visible.function.closure
	if i := slices.Index(f.Proto.DbgUpvalues, name); i >= 0 {
		return valueSlot{f.Upvalues[i], name}
	}
	return valueSlot{c.session.state.G.Global, name}
}

func (c *changeSearch) global(name string) referents {
	globals := c.session.state.G.Global
	// A script may give _G a metatable that rejects misspelt names. Reading an existing global does not use it.
	if value := globals.RawGetString(name); value != lua.LNil {
		return c.rawField(referents{globals: true}, name)
	}
	return c.inheritedField(c.outerValue(globals), name)
}

// loopValues returns what the variables of `for k, v in ...` may hold. With pairs(t) or ipairs(t), k has the keys of t and
// v its values. With any other iterator, each variable may hold any of its results.
func (c *changeSearch) loopValues(visible visibleNames, loop *ast.GenericForStmt) referentList {
	if call, isCall := loop.Exprs[0].(*ast.FuncCallExpr); isCall && len(loop.Exprs) == 1 && c.isPairs(visible, call.Func) {
		tables := c.evaluateList(visible, call.Args...).at(0)
		return listOf(c.rawField(tables, keysSlot), c.rawField(tables, unknownKeySlot))
	}
	// Lua runs `for k in iterator, state, initial` by calling iterator(state, initial), and then iterator(state, k) repeatedly.
	afterIn := c.evaluateList(visible, loop.Exprs...)
	iterators, state, initial := afterIn.at(0), afterIn.at(1), afterIn.at(2)
	previousKey := c.slots[valueSlot{loop, loop.Names[0]}]
	return referentList{rest: c.call(loop.Exprs[0], iterators, listOf(state, unionOf(initial, previousKey)))}
}

// isPairs reports whether an expression is a variable that holds no function other than the original pairs or ipairs.
func (c *changeSearch) isPairs(visible visibleNames, expr ast.Expr) bool {
	ident, isVariable := expr.(*ast.IdentExpr)
	if !isVariable {
		return false
	}
	values := c.variable(visible, ident.Value)
	for value := range values {
		f, _ := value.(*lua.LFunction)
		if name := c.session.builtinNames[f]; name != "pairs" && name != "ipairs" {
			return false
		}
	}
	return len(values) > 0
}
