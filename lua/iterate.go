package lua

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// This file replaces gopher-lua's next, pairs and select with versions that behave as in Lua 5.1. Each function takes
// its arguments from the Lua stack, and returns how many values at the top of the stack are its results.

// nextField is Lua's next.
func nextField(l *lua.LState) int {
	t, key := l.CheckTable(1), l.Get(2)
	// If table.remove has shortened the list to end before the key, t.Next would skip a field. So the iteration
	// continues from the list's last item instead.
	index := listIndex(key) // 0 if the key is not in the table's list part
	if wasRemoved := index > 0 && t.RawGetInt(index) == lua.LNil; wasRemoved {
		key = lua.LNumber(min(index, t.Len()))
		if key == lua.LNumber(0) {
			key = lua.LNil // the list is empty, so begin with the first of the other fields
		}
	}
	key, value := t.Next(key)
	l.Push(key)
	if key == lua.LNil {
		return 1
	}
	l.Push(value)
	return 2
}

// pairsWith makes Lua's pairs.
func pairsWith(iterator *lua.LFunction) lua.LGFunction {
	return func(l *lua.LState) int {
		t := l.CheckTable(1)
		l.Push(iterator)
		l.Push(t)
		l.Push(lua.LNil)
		return 3
	}
}

// selectArguments is Lua's select.
func selectArguments(l *lua.LState) int {
	count := l.GetTop() - 1
	if text, ok := l.Get(1).(lua.LString); ok && strings.HasPrefix(string(text), "#") {
		l.Push(lua.LNumber(count))
		return 1
	}
	from := checkInt(l, 1)
	if from < 0 {
		from += count + 1
	}
	if from < 1 {
		l.ArgError(1, "index out of range")
	}
	return max(count+1-from, 0) // the selected arguments are already at the top of the stack
}
