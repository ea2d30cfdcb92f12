package lua

import (
	"slices"
	"sort"

	lua "github.com/yuin/gopher-lua"
)

// This file implements the Lua table `list`: list.filter, list.map and so on. Its functions are raw: they read the Lua
// stack instead of converted Go values. session.work and session.alloc charge their cost to the script's limits on
// steps and memory.

// listFuncs are helpers for lists. They work on the script's own values, so that items keep their identity and methods.
func listFuncs() []Func {
	items := Param{Name: "items", Type: typeList, Doc: "stays unchanged"}
	by := Param{Name: "by", Type: typeText + "|" + typeFunction, Doc: "a field name, or a function that is called with each item"}
	bySelf := Param{Name: by.Name, Type: by.Type, Optional: true, Doc: by.Doc + "; by default the item itself"}
	list := []Param{{Name: "result", Type: typeList, Doc: "a new list"}}
	all := []Func{
		{
			Name: "list.filter", Doc: "Returns the items for which `by` is neither nil nor false.", Params: []Param{items, by}, Returns: list,
			Example: `assert(#list.filter({1, 5, 9}, function(n) return n > 3 end) == 2)`, builtin: listFilter,
		},
		{
			Name: "list.map", Doc: "Returns the value of `by` for each item; nil values are omitted.", Params: []Param{items, by}, Returns: list,
			Example: `assert(list.map(hosts(), "name")[1] == "pve1")`, builtin: listMap,
		},
		{
			Name: "list.sort", Doc: "Returns the items in ascending order of `by`. Equal items keep their order.",
			Params: []Param{items, bySelf}, Returns: list,
			Example: `local largest = list.sort(cluster():guests(), function(g) return -g.memory end)[1]`, builtin: listSort,
		},
		{
			Name: "list.group", Doc: "Groups the items that have the same `by` value. An item is omitted if that value is nil.", Params: []Param{items, by},
			Returns: []Param{{Name: "groups", Type: typeTable, Doc: "a list for each value"}},
			Example: `local on_pve1 = list.group(cluster():guests(), "node").pve1`, builtin: listGroup,
		},
		{
			Name: "list.sum", Doc: "Adds up the values of `by` for all items.", Params: []Param{items, bySelf},
			Returns: []Param{{Name: "sum", Type: typeNumber, Doc: "the sum; 0 for no items"}},
			Example: `local memory = list.sum(cluster():guests(), "memory")`, builtin: listSum,
		},
		{
			Name: "list.contains", Doc: "Whether a list has an item.", Params: []Param{items, {Name: "item", Type: typeAny, Doc: "compared with =="}},
			Returns: []Param{{Name: "found", Type: typeBool, Doc: "the answer"}},
			Example: `assert(list.contains({"web", "prod"}, "prod"))`, builtin: listContains,
		},
		{
			Name: "list.keys", Doc: "The keys of a table, in ascending order.", Params: []Param{{Name: "t", Type: typeTable, Doc: "the table"}}, Returns: list,
			Example: `assert(list.keys({b = 1, a = 2})[1] == "a")`, builtin: listKeys,
		},
	}
	for i := range all {
		all[i].raw = true
	}
	return all
}

// keyed is an item with its value of `by`.
type keyed struct{ item, key lua.LValue }

// The values of the parameter optional of keyedItems.
const (
	byRequired = false
	byOptional = true // without `by`, each item is its own key
)

// keyedItems pairs each item of the list in argument 1 with its key. Argument 2, `by`, is the field name or function
// that yields the key.
func (s *session) keyedItems(l *lua.LState, optional bool) []keyed {
	t, by := l.CheckTable(1), l.Get(2)
	if by != lua.LNil || !optional {
		l.CheckTypes(2, lua.LTString, lua.LTFunction)
	}
	n := lengthOf(t)
	s.work(l, n)
	s.alloc(l, int64(n)*2*slotCost)
	all := make([]keyed, 0, n)
	for i := 1; i <= n; i++ {
		item := itemAt(t, i)
		if item == lua.LNil { // as in the results of parallel
			continue
		}
		key := item
		switch by.(type) {
		case lua.LString:
			key = l.GetTable(item, by)
		case *lua.LFunction:
			key = alone(callForValue(l, by, item)) // alone copies a number out of the interpreter's shared allocation
		}
		all = append(all, keyed{item, key})
	}
	return all
}

func (s *session) pushItems(l *lua.LState, all []keyed) int {
	s.alloc(l, tableCost+listCost(len(all)))
	t := noteCreation(l, l.CreateTable(len(all), 0))
	for _, k := range all {
		if k.item != lua.LNil {
			t.RawSetInt(lengthOf(t)+1, k.item)
		}
	}
	l.Push(s.markList(t))
	return 1
}

func (s *session) pushSorted(l *lua.LState, all []keyed) int {
	sort.SliceStable(all, func(i, j int) bool { return s.less(l, all[i].key, all[j].key) })
	return s.pushItems(l, all)
}

func listFilter(s *session, l *lua.LState, _ []Value) int {
	return s.pushItems(l, slices.DeleteFunc(s.keyedItems(l, byRequired), func(k keyed) bool { return lua.LVIsFalse(k.key) }))
}

func listMap(s *session, l *lua.LState, _ []Value) int {
	all := s.keyedItems(l, byRequired)
	for i := range all {
		all[i].item = all[i].key
	}
	return s.pushItems(l, all)
}

func listSort(s *session, l *lua.LState, _ []Value) int {
	return s.pushSorted(l, s.keyedItems(l, byOptional))
}

func listGroup(s *session, l *lua.LState, _ []Value) int {
	s.alloc(l, tableCost)
	groups := noteCreation(l, l.CreateTable(0, 1))
	for _, k := range s.keyedItems(l, byRequired) {
		if k.key == lua.LNil {
			continue
		}
		group, ok := groups.RawGet(k.key).(*lua.LTable)
		if !ok {
			s.alloc(l, tableCost+objectCost)
			group = noteCreation(l, l.CreateTable(1, 0))
			s.store(l, groups, k.key, group)
		}
		s.store(l, group, lua.LNumber(lengthOf(group)+1), k.item)
	}
	l.Push(groups)
	return 1
}

func listSum(s *session, l *lua.LState, _ []Value) int {
	var sum lua.LNumber
	for i, k := range s.keyedItems(l, byOptional) {
		n, ok := k.key.(lua.LNumber)
		if !ok {
			l.RaiseError("list.sum: [%d] must be a number, got %s", i+1, k.key.Type())
		}
		sum += n
	}
	l.Push(sum)
	return 1
}

func listContains(s *session, l *lua.LState, _ []Value) int {
	t, wanted, found := l.CheckTable(1), l.CheckAny(2), false
	text, _ := wanted.(lua.LString)
	for i, n := 1, lengthOf(t); i <= n && !found; i++ {
		s.work(l, 1+len(text)/64) // comparing long strings costs more steps
		found = l.Equal(itemAt(t, i), wanted)
	}
	l.Push(lua.LBool(found))
	return 1
}

func listKeys(s *session, l *lua.LState, _ []Value) int {
	var all []keyed
	l.CheckTable(1).ForEach(func(key, _ lua.LValue) {
		s.alloc(l, 2*slotCost)
		all = append(all, keyed{key, key})
	})
	return s.pushSorted(l, all)
}
