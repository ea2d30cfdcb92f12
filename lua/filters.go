package lua

import (
	"errors"
	"fmt"
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// Lua drops a field whose value is nil. So guests{tag = args.tag} would select all guests if the argument is missing, and a
// script would then change all of them. This file makes that an error.

const filterDoc = "conditions, which must all match. An empty filter is an error. So is a nil condition, unless another one gives a name, tag, pool or group"

// namingConditions select hosts or guests that the admin has named or labelled. The other conditions match many by chance.
var namingConditions = []string{"name", "tag", "pool", "group", "var"}

// nilFields are the fields that a constructor has left out of its table.
type nilFields struct {
	table *lua.LTable
	names []string
}

func (n *nilFields) add(table *lua.LTable, name string) {
	if n.table != table {
		*n = nilFields{table: table}
	}
	n.names = append(n.names, name)
}

// of knows only the latest table that has such a field.
func (n *nilFields) of(table lua.LValue) []string {
	if table != n.table {
		return nil
	}
	return n.names
}

// observeFilter makes session.fill build a filter or a task's arguments that are written in the call, so that the session sees the nil fields.
func (r *rewriter) observeFilter(call *ast.FuncCallExpr) {
	global, _ := call.Func.(*ast.IdentExpr)
	selects := call.Method == "guests" || global != nil && (global.Value == "hosts" || global.Value == "task")
	last := len(call.Args) - 1
	if !selects || last < 0 {
		return
	}
	if filter, ok := call.Args[last].(*ast.TableExpr); ok && len(filter.Fields) > 0 {
		call.Args[last] = r.tableByCalls(filter)
	}
}

// checkHosts fails if a task would run on all hosts because its argument "hosts" is nil.
func (s *session) checkHosts(written lua.LValue, _ map[string]Value) error {
	if slices.Contains(s.nilFields.of(written), "hosts") {
		return errors.New("hosts is nil, so the task would run on all hosts. Give it a value, or leave the argument out")
	}
	return nil
}

// checkFilter fails if a filter selects more than its author can have meant. written is the argument, and filter its conversion.
func (s *session) checkFilter(written lua.LValue, filter map[string]Value) error {
	if written == lua.LNil {
		return nil
	}
	if variables, given := filter["var"].(map[string]Value); given && len(variables) == 0 {
		return errors.New("var: the table is empty, perhaps because a value is nil, so it would match all hosts")
	}
	isSet := func(name string) bool { return filter[name] != nil }
	switch {
	case slices.ContainsFunc(namingConditions, isSet):
		return nil
	case len(s.nilFields.of(written)) > 0:
		return fmt.Errorf("%[1]s is nil, so the filter would match any %[1]s. Give it a value, or leave the condition out", s.nilFields.names[0])
	case !slices.ContainsFunc(keysOf(filter), isSet):
		return errors.New("the filter is empty, perhaps because a value is nil. To list all, call the function without a filter")
	}
	return nil
}
