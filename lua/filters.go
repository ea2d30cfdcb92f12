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

// nilField is a field that a constructor has left out of its table.
type nilField struct {
	table *lua.LTable
	name  string
}

// observeFilter makes session.fill build a filter that is written in the call, so that the session sees its nil fields.
func (r *rewriter) observeFilter(call *ast.FuncCallExpr) {
	global, _ := call.Func.(*ast.IdentExpr)
	if takesFilter := call.Method == "guests" || global != nil && global.Value == "hosts"; !takesFilter || len(call.Args) != 1 {
		return
	}
	if filter, ok := call.Args[0].(*ast.TableExpr); ok && len(filter.Fields) > 0 {
		call.Args[0] = r.tableByCalls(filter)
	}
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
	case written == s.lastNilField.table:
		return fmt.Errorf("%[1]s is nil, so the filter would match any %[1]s. Give it a value, or leave the condition out", s.lastNilField.name)
	case !slices.ContainsFunc(keysOf(filter), isSet):
		return errors.New("the filter is empty, perhaps because a value is nil. To list all, call the function without a filter")
	}
	return nil
}
