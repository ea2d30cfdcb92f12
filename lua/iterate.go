package lua

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// This file replaces gopher-lua's next, pairs and select with versions that behave as in Lua 5.1.
//
// Scripts often use guest IDs as table keys, as in seen[9000100] = true. This file limits the memory that gopher-lua spends on
// such keys, and reimplements # and ipairs, which that limit would break for long lists.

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

// denseKeys is the first integer key that the interpreter keeps in a table's map. Smaller keys are in a slice that is filled up
// to the largest one, which for a guest ID would take up to 1 GiB.
//
// A longer list continues in the map, where the methods Len, MaxN, RawGetInt, Append, Insert and Remove of a table do not see
// it. Use lengthOf, itemAt and RawSetInt instead.
const denseKeys = 1 << 14

func init() { lua.MaxArrayIndex = denseKeys } //nolint:gochecknoinits // the interpreter has this setting only as a global

// lengthOf is the length of a list, without __len.
func lengthOf(t *lua.LTable) int {
	present := t.Len()
	if present < denseKeys-1 {
		return present
	}
	// The list may continue in the map. Double the index until an item is absent, then bisect.
	absent := present + 1
	for itemAt(t, absent) != lua.LNil && absent < 1<<52 {
		present, absent = absent, absent*2
	}
	for absent-present > 1 {
		if middle := (present + absent) / 2; itemAt(t, middle) == lua.LNil {
			absent = middle
		} else {
			present = middle
		}
	}
	return present
}

// lengthOperator is the operator #.
func lengthOperator(l *lua.LState) int {
	v := l.Get(1)
	if text, ok := v.(lua.LString); ok {
		l.Push(lua.LNumber(len(text)))
		return 1
	}
	method := l.GetMetaField(v, "__len")
	t, isTable := v.(*lua.LTable)
	switch {
	case method.Type() == lua.LTFunction:
		l.Push(callForValue(l, method, v))
	case isTable:
		l.Push(lua.LNumber(lengthOf(t)))
	default:
		l.RaiseError("__len undefined") // the interpreter's own message, which is reworded for the user later
	}
	return 1
}

// nextItem is the iterator of ipairs.
func nextItem(l *lua.LState) int {
	t, i := l.CheckTable(1), l.CheckInt(2)+1
	item := itemAt(t, i)
	if item == lua.LNil {
		return 0
	}
	l.Push(lua.LNumber(i))
	l.Push(item)
	return 2
}

// ipairsWith makes Lua's ipairs.
func ipairsWith(iterator *lua.LFunction) lua.LGFunction {
	return func(l *lua.LState) int {
		t := l.CheckTable(1)
		l.Push(iterator)
		l.Push(t)
		l.Push(lua.LNumber(0))
		return 3
	}
}
