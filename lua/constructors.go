package lua

import (
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// This file handles table constructors, such as {1, x = 2}, in two phases: the rewriter edits a script's syntax tree
// before it is compiled, and the type constructor builds the table when the script runs.
//
// gopher-lua miscompiles some table constructors, and others have a size that is known only at run time. The rewriter
// turns both kinds into calls of session.fill, whose hidden Lua name is ({}). For example, {a, [k] = v, f()} becomes
// ({})("ik*", a, k, v, f()). Each letter of the first argument describes one field:
const (
	listItem  = 'i'
	keyFirst  = 'k' // a key and its value
	keyLast   = 'v' // a value and its key, which is a local variable that Lua reads after the value
	restItems = '*' // all further arguments are items
	continued = '+' // the result is a function that takes further fields in the same way
)

// maxFields is how many fields one call of ({}) takes: each needs registers.
const maxFields = 16

// maxBatches is the compiler's limit for one constructor. It stores list items in batches of lua.FieldsPerFlush.
const maxBatches = 511

// table rewrites a table constructor. Its fixed size is added to the memory cost of the enclosing block f. Computed
// keys, which may be any number, and a final call or `...` count against the memory limit when the table is built.
func (r *rewriter) table(e *ast.TableExpr, f *frame) ast.Expr {
	items, sizeUnknown := 0, false
	for i, field := range e.Fields {
		field.Key, field.Value = r.expr(field.Key, f), r.expr(field.Value, f)
		if field.Key != nil || i < len(e.Fields)-1 {
			single(field.Value) // only a last item may expand to several values
		}
		if field.Key == nil {
			items++
		}
		computedKey := field.Key != nil && !is[*ast.StringExpr](field.Key)
		expands := many(field.Value) // a final call or `...`
		sizeUnknown = sizeUnknown || computedKey || expands
	}
	f.cost += tableCost + itemCost*len(e.Fields)
	maxItems := maxBatches * lua.FieldsPerFlush
	if hasKeys := items < len(e.Fields); hasKeys {
		f.cost += namesCost
		maxItems = lua.FieldsPerFlush - 1 // avoids a bug: the compiler stores a full batch again after a named field
	}
	if sizeUnknown || items > maxItems {
		return r.tableByCalls(e)
	}
	return e
}

// tableByCalls turns a constructor into a chain of calls, ({})(…)(…), with up to maxFields fields in each.
func (r *rewriter) tableByCalls(e *ast.TableExpr) ast.Expr {
	chain := variable(fillName, e)
	left := len(e.Fields)
	for fields := range slices.Chunk(e.Fields, maxFields) {
		layout := at(&ast.StringExpr{}, e)
		args := []ast.Expr{layout}
		add := func(letter rune, values ...ast.Expr) {
			layout.Value += string(letter)
			args = append(args, values...)
		}
		for _, field := range fields {
			switch {
			case many(field.Value):
				add(restItems, field.Value)
			case field.Key == nil:
				add(listItem, field.Value)
			case r.inRegister(field.Key):
				add(keyLast, field.Value, field.Key)
			default:
				add(keyFirst, field.Key, field.Value)
			}
		}
		left -= len(fields)
		if left > 0 {
			add(continued)
		}
		// AdjustRet limits the call to one result, and at gives it the line numbers of e.
		chain = at(&ast.FuncCallExpr{Func: chain, Args: args, AdjustRet: true}, e)
	}
	return chain
}

// constructor is a table that is being made.
type constructor struct {
	session *session
	table   *lua.LTable
	items   int // the number of list items added so far
}

// fill builds a table from the arguments of a rewritten constructor.
func (s *session) fill(l *lua.LState) int {
	layout := l.CheckString(1)
	keys := strings.Count(layout, string(keyFirst)) + strings.Count(layout, string(keyLast))
	items := l.GetTop() - 1 - 2*keys // all arguments except the layout and the key-value pairs
	return constructor{session: s, table: noteCreation(l, l.CreateTable(items, keys))}.add(l)
}

// add handles one call of the chain. Argument 1 has the letters that describe the other arguments.
func (c constructor) add(l *lua.LState) int {
	arg := 2
	for _, letter := range l.CheckString(1) {
		switch letter {
		case listItem:
			c.addItem(l.Get(arg))
			arg++
		case keyFirst:
			c.addField(l, l.Get(arg), l.Get(arg+1))
			arg += 2
		case keyLast:
			c.addField(l, l.Get(arg+1), l.Get(arg))
			arg += 2
		case restItems:
			c.session.alloc(l, listCost(l.GetTop()+1-arg))
			for ; arg <= l.GetTop(); arg++ {
				c.addItem(l.Get(arg))
			}
		case continued:
			l.Push(l.NewFunction(c.add))
			return 1
		}
	}
	l.Push(c.table)
	return 1
}

func (c *constructor) addItem(value lua.LValue) {
	c.items++
	c.table.RawSetInt(c.items, alone(value)) // alone copies a number out of the interpreter's shared allocation
}

func (c *constructor) addField(l *lua.LState, key, value lua.LValue) {
	if name, ok := key.(lua.LString); ok {
		c.table.RawSetString(string(name), value) // the memory cost of the enclosing block includes this field
		if value == lua.LNil {
			c.session.nilFields.add(c.table, string(name))
		}
		return
	}
	if !c.listItemWins(key) {
		c.session.store(l, c.table, key, value)
	}
}

// listItemWins reports whether an earlier list item takes precedence over a field with this key: {"a", [1] = "b"} has
// "a" at index 1. Lua stores a keyed field at once, but list items only when their batch is full or the constructor ends.
func (c *constructor) listItemWins(key lua.LValue) bool {
	index, _ := key.(lua.LNumber) // 0, which no item has, for other types
	inFullBatches := c.items - c.items%lua.FieldsPerFlush
	inOpenBatch := index > lua.LNumber(inFullBatches) && index <= lua.LNumber(c.items)
	return inOpenBatch && index == lua.LNumber(int(index))
}
