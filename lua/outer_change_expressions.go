package lua

import (
	"maps"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// This file evaluates expressions for findOuterChange: it searches the functions that an expression calls, and returns the
// expression's referents. For `a or b`, those are the referents of both. The field t.list may be any of these:
//
//  1. the value that the field had before the step (initialField);
//  2. a value that the step assigns to the field (assignedField);
//  3. either of these in a table from which t inherits through __index (inheritedField).
//
// A metatable can turn any use of a table, such as t.x or #t, into a call that the source does not show. The search follows only
// two kinds of metatable, and any other kind counts as a modification:
//   - plain inheritance, as in setmetatable(object, {__index = defaults});
//   - pxrun's own, which newIndexMetatable makes.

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
	return c.global(name)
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

// setField notes the assignment table[name] = value, and reports it if the table may be from outside. A resume cannot replay a
// write to a table that wait() has shared between parallel items, so such tables are marked as setByWait and reported separately.
func (c *changeSearch) setField(tables referents, name string, values referents) {
	if countOuterTables(tables) > 0 && isSharedField(tables, name, values) {
		values = c.markIfInWait(values)
	}
	for table := range tables {
		switch table.(type) {
		case *lua.LFunction: // A function has no fields, so Lua raises an error.
			continue
		case lua.LValue, unknownOuter:
			c.reportChange()
		case setByWait:
			c.reportWaitAlias()
		}
		c.addToSlot(valueSlot{table, name}, values)
		if name != keysSlot && name != metatableSlot {
			c.addToSlot(valueSlot{table, allFieldsSlot}, values)
		}
	}
}

// field returns what x[name] may be. Strings have no referents, so any x may also be a string, whose fields are those of the
// string library.
func (c *changeSearch) field(x referents, name string) referents {
	stringLibrary := c.session.state.GetMetaField(lua.LString(""), "__index")
	return c.inheritedField(unionOf(x, c.outerValue(stringLibrary)), name)
}

// inheritedField returns what table[name] may be, including what the tables inherit through __index.
func (c *changeSearch) inheritedField(tables referents, name string) referents {
	values, searched := referents{}, referents{}
	for len(tables) > 0 { // Each round continues with the tables from which the present ones inherit.
		maps.Copy(values, c.rawField(tables, name))
		maps.Copy(searched, tables)
		metatables := c.rawField(mayLackField(tables, name), metatableSlot)
		tables = c.rawField(metatables, "__index")
		maps.DeleteFunc(tables, func(table any, _ bool) bool { return searched[table] })
	}
	return values
}

// mayLackField omits the tables that are known to have a field. Lua uses __index only for the others.
func mayLackField(tables referents, name string) referents {
	lacking := referents{}
	for table := range tables {
		t, isOuter := table.(*lua.LTable)
		if hasField := isOuter && name != unknownKeySlot && t.RawGetString(name) != lua.LNil; !hasField {
			lacking[table] = true
		}
	}
	return lacking
}

// entries returns the keys and values of tables.
func (c *changeSearch) entries(tables referents) referents {
	return unionOf(c.rawField(tables, keysSlot), c.rawField(tables, unknownKeySlot))
}

// rawField returns what table[name] may be without __index.
func (c *changeSearch) rawField(tables referents, name string) referents {
	values := referents{}
	for table := range tables {
		maps.Copy(values, c.initialField(table, name))
		maps.Copy(values, c.assignedField(table, name))
	}
	return values
}

// initialField returns what table[name] may be before the step assigns to it.
func (c *changeSearch) initialField(table any, name string) referents {
	switch t := table.(type) {
	case *lua.LTable:
		return c.outerField(t, name)
	case *lua.LFunction:
		if c.session.isOwnIndex(t) { // It computes fields, such as the methods of a guest.
			return referents{unknownOuter{}: true}
		}
	case *lua.LUserData, unknownOuter:
		return referents{unknownOuter{}: true}
	case goResult, setByWait: // A result of a Go function, or a value from wait(), also stands for the tables inside it.
		return referents{t: true}
	}
	return nil
}

// assignedField returns what the step may assign to table[name].
func (c *changeSearch) assignedField(table any, name string) referents {
	switch name {
	case keysSlot, metatableSlot:
		return c.slots[valueSlot{table, name}]
	case unknownKeySlot: // t[k] may read any field
		return c.slots[valueSlot{table, allFieldsSlot}]
	default: // t.name may also have been assigned as t[k]
		return unionOf(c.slots[valueSlot{table, name}], c.slots[valueSlot{table, unknownKeySlot}])
	}
}

// outerField reads a field of a table that existed before the step.
func (c *changeSearch) outerField(t *lua.LTable, name string) referents {
	values := referents{}
	switch name {
	case metatableSlot:
		return c.outerValue(t.Metatable)
	case keysSlot:
		t.ForEach(func(key, _ lua.LValue) { maps.Copy(values, c.outerValue(key)) })
	case unknownKeySlot:
		t.ForEach(func(_, item lua.LValue) { maps.Copy(values, c.outerValue(item)) })
	default:
		return c.outerValue(t.RawGetString(name))
	}
	return values
}

// outerValue returns a set with an existing value, or an empty set if the value cannot be modified. Merely using a table may
// call its metamethods, so they are checked here.
func (c *changeSearch) outerValue(value lua.LValue) referents {
	switch v := value.(type) {
	case *lua.LTable:
		c.checkMetatableOf(v)
		return referents{v: true}
	case *lua.LFunction, *lua.LUserData:
		return referents{v: true}
	}
	return nil
}

// checkMetatableOf checks the present metatable of a value, if the value is a table from outside the step.
func (c *changeSearch) checkMetatableOf(value any) {
	if t, isOuter := value.(*lua.LTable); isOuter {
		if metatable, ok := t.Metatable.(*lua.LTable); ok {
			c.checkMetatable(metatable)
		}
	}
}

// checkMetatable reports a change unless the search can follow the metatable.
func (c *changeSearch) checkMetatable(metatable any) {
	if c.checkedMetatables[metatable] {
		return
	}
	c.checkedMetatables[metatable] = true
	tables := referents{metatable: true}
	for name := range strings.FieldsSeq("newindex call tostring len eq lt le concat unm add sub mul div mod pow") {
		for method := range c.rawField(tables, "__"+name) {
			if !c.isStringFunction(method) {
				c.reportChange()
			}
		}
	}
	for index := range c.rawField(tables, "__index") {
		if !c.isHarmlessIndex(index) {
			c.reportChange()
		}
	}
}

func (c *changeSearch) isHarmlessIndex(index any) bool {
	switch f := index.(type) {
	case sourceFunction, pairsIterator:
		return false
	case *lua.LFunction:
		return c.session.isOwnIndex(f) || c.isStringFunction(f)
	}
	return true
}

// isStringFunction reports whether a value is a function of the string library, which is harmless as a metamethod.
// Allowing these avoids a false alarm when a script copies fields into a metatable, as in mt[k] = base[k]. The search cannot
// rule out that base is a string, whose fields are the string functions, so each of them seems to be a metamethod of mt.
func (c *changeSearch) isStringFunction(value any) bool {
	f, _ := value.(*lua.LFunction)
	return strings.HasPrefix(c.session.builtinNames[f], "string.")
}

// checkGuestMetatable reports a change if the script has edited the metatable shared by all tables that represent guests
// (VMs and containers). The search treats a guest that the step looks up as a new table, whose fields refer to nothing outside
// the step. An edited metatable could break that assumption.
func (c *changeSearch) checkGuestMetatable() {
	metatable := c.session.guestMeta
	if metatable == nil {
		return
	}
	c.checkMetatable(metatable)
	if !c.session.isOwnIndex(metatable.RawGetString("__index")) {
		c.reportChange()
	}
}

// ownIndexName is the name of pxrun's __index functions in session.builtinNames.
const ownIndexName = "__index"

// newIndexMetatable returns the metatable {__index = index}. index must neither call nor return anything that the script has made.
func (s *session) newIndexMetatable(index lua.LGFunction) *lua.LTable {
	f := s.state.NewFunction(index)
	if isRunbook := s.builtinNames != nil; isRunbook {
		s.builtinNames[f] = ownIndexName
	}
	metatable := s.state.CreateTable(0, 1)
	metatable.RawSetString("__index", f)
	return metatable
}

func (s *session) isOwnIndex(value any) bool {
	f, _ := value.(*lua.LFunction)
	return s.builtinNames[f] == ownIndexName
}
