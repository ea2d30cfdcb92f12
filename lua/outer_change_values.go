package lua

import (
	"maps"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// If a completed step(name, fn) cannot be replayed, a resume may skip it only if fn modifies nothing outside itself.
// findOuterChange checks that by reading fn's source. It must see that this step modifies the outer table hosts:
//
//	step("a", function()
//	  local t = {list = hosts}
//	  t.list[1] = "pve1"
//	end)
//
// So the search notes what each variable and field (a slot) may refer to. Here the slot t holds the new table, and that table's
// slot "list" holds hosts. This file has the types for these notes.

// referents is the set of tables and functions that a slot or an expression may refer to. Numbers and strings are left out,
// because they cannot be modified. Each key has one of these types:
//
//	lua.LValue       a value that existed before the step, such as hosts
//	unknownOuter     a value from outside the step that cannot be inspected, such as a field that a metamethod computes
//	*ast.TableExpr   the table that this constructor in the step creates, such as {list = hosts}
//	sourceFunction   a function whose source is known
//	goResult         the result of a call of one of pxrun's functions, including the tables nested in it
//	pairsIterator    the function that pairs or ipairs returns
//	setByWait        a value that the function passed to wait() has assigned to shared state (see parallel_alias.go)
type referents map[any]bool

type (
	unknownOuter  struct{}
	goResult      struct{ call ast.Expr }
	pairsIterator struct{}
)

type sourceFunction struct {
	definition *ast.FunctionExpr
	// closure is the existing closure in which the function's outer variables are looked up. It is the function itself, or, if
	// the step has yet to create the function, the closure whose code contains the definition.
	closure *lua.LFunction
}

func unionOf(sets ...referents) referents {
	all := referents{}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	return all
}

// referentList is a list of arguments or assigned values. For `a, b, f()`, first has one set for each of the three. The number
// of f's results is not known, so the one set rest stands for every later position.
type referentList struct {
	first []referents
	rest  referents
	// written has the source of the values. It is nil if they are passed indirectly, as by pcall or in a method call.
	written []ast.Expr
}

func listOf(values ...referents) referentList { return referentList{first: values} }

func (l referentList) at(i int) referents {
	if i < len(l.first) {
		return l.first[i]
	}
	return l.rest
}

func (l referentList) from(i int) referentList {
	return referentList{first: l.first[min(i, len(l.first)):], rest: l.rest}
}

func (l referentList) all() referents { return unionOf(unionOf(l.first...), l.rest) }

// valueSlot is a variable or a table field. owner is the variable's declaration in the source, or the table.
type valueSlot struct {
	owner any
	name  string
}

// Values also pass through places that have no name in Lua. These are the names of their slots.
const (
	unknownKeySlot = "(computed)"  // t[k], where k is not a literal string
	allFieldsSlot  = "(fields)"    // everything that is assigned to any field of a table
	keysSlot       = "(keys)"      // the keys of a table, which can be tables too
	metatableSlot  = "(metatable)" // the metatable of a table
	returnedSlot   = "(returned)"  // the results of a function
	varargsSlot    = "(varargs)"   // the "..." of a function
	raisedSlot     = "(raised)"    // the arguments of error()
)

// fieldSlot returns the name of the slot for t[key]. A key that resembles the names above counts as unknown.
func fieldSlot(key ast.Expr) string {
	if text, ok := key.(*ast.StringExpr); ok && !strings.HasPrefix(text.Value, "(") {
		return text.Value
	}
	return unknownKeySlot
}

// addToSlot adds to the values that a slot may hold.
func (c *changeSearch) addToSlot(slot valueSlot, values referents) {
	if all := unionOf(c.slots[slot], values); len(all) > len(c.slots[slot]) {
		c.slots[slot] = all
		c.grown = true // the search is repeated until no slot grows
	}
}
