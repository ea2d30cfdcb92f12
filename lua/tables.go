package lua

import (
	"math"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// What fields of tables cost, in bytes, at most.
const (
	slotCost      = 48   // an item at the end of a list: its place, with the room that growing leaves, and a number in it
	firstSlotCost = 560  // the first item of a list that was made empty
	firstNameCost = 2750 // the first named field of a table that was made empty
	otherKeyCost  = 700  // the first field with a key that is neither a name nor an index
)

// concat is the operator `..` on any number of operands.
func (s *session) concat(l *lua.LState) int {
	n := l.GetTop()
	rhs := l.Get(n)
	for i := n - 1; i >= 1; {
		lhs := l.Get(i)
		if !lua.LVCanConvToString(lhs) || !lua.LVCanConvToString(rhs) {
			rhs = s.concatMeta(l, lhs, rhs)
			i--
			continue
		}
		from := i
		for from > 1 && lua.LVCanConvToString(l.Get(from-1)) {
			from--
		}
		parts := make([]string, 0, i-from+2)
		total := 0
		for ; from <= i; from++ {
			parts = append(parts, stringOf(l.Get(from)))
		}
		parts = append(parts, stringOf(rhs))
		for _, p := range parts {
			total += len(p)
		}
		s.alloc(l, int64(total)+stringCost)
		s.work(l, total/64)
		rhs = lua.LString(s.meter.track(strings.Join(parts, "")))
		i -= len(parts) - 1
	}
	l.Push(rhs)
	return 1
}

func (s *session) concatMeta(l *lua.LState, lhs, rhs lua.LValue) lua.LValue {
	f := l.GetMetaField(lhs, "__concat")
	if f == lua.LNil {
		f = l.GetMetaField(rhs, "__concat")
	}
	if f == lua.LNil {
		bad := lhs
		if lua.LVCanConvToString(lhs) {
			bad = rhs
		}
		l.RaiseError("attempt to concatenate a %s value", bad.Type())
	}
	return callForValue(l, f, lhs, rhs)
}

// charge pays for the tables and functions that a block makes.
func (s *session) charge(l *lua.LState) int {
	n, _ := l.Get(1).(lua.LNumber)
	s.alloc(l, int64(n))
	return 0
}

// set is the assignment to a field.
func (s *session) set(l *lua.LState) int {
	object, key, value := l.Get(1), l.Get(2), l.Get(3)
	for range 100 {
		t, isTable := object.(*lua.LTable)
		if isTable && (t.Metatable == lua.LNil || t.RawGet(key) != lua.LNil) {
			s.store(l, t, key, value)
			return 0
		}
		meta := l.GetMetaField(object, "__newindex")
		switch {
		case meta == lua.LNil && isTable:
			s.store(l, t, key, value)
			return 0
		case meta == lua.LNil:
			l.RaiseError("attempt to set the field %s of a %s value", shortKey(key), object.Type())
		case meta.Type() == lua.LTFunction:
			l.Push(meta)
			l.Push(object)
			l.Push(key)
			l.Push(value)
			l.Call(3, 0)
			return 0
		}
		object = meta
	}
	l.RaiseError("the __newindex metamethods form a loop")
	return 0
}

func shortKey(key lua.LValue) string {
	text := "'" + stringOf(key) + "'"
	if len(text) > 60 {
		text = text[:60] + "…'"
	}
	return text
}

func (s *session) rawset(l *lua.LState) int {
	t := l.CheckTable(1)
	l.CheckAny(2)
	s.store(l, t, l.Get(2), l.Get(3))
	l.SetTop(1)
	return 1
}

// store sets a field of a table without asking its metatable, and pays for the room.
func (s *session) store(l *lua.LState, t *lua.LTable, key, value lua.LValue) {
	if key == lua.LNil {
		l.RaiseError("table index is nil")
	}
	if n, ok := key.(lua.LNumber); ok && math.IsNaN(float64(n)) {
		l.RaiseError("table index is NaN")
	}
	noteAssignment(l, t, key, value)
	if t.RawGet(key) == lua.LNil {
		if value == lua.LNil {
			return // setting nothing to nothing would make room for it
		}
		s.alloc(l, s.room(t, key))
	}
	t.RawSet(key, alone(value))
}

// alone takes a number out of its company: the interpreter makes numbers 32 at a time, and one that is kept in a table
// would keep the others.
func alone(v lua.LValue) lua.LValue {
	if n, ok := v.(lua.LNumber); ok {
		return n
	}
	return v
}

// listIndex is a key that the interpreter keeps in a table's list; 0 for any other.
func listIndex(key lua.LValue) int {
	n, _ := key.(lua.LNumber)
	if n >= 1 && n < lua.LNumber(lua.MaxArrayIndex) && n == lua.LNumber(int(n)) {
		return int(n)
	}
	return 0
}

// itemAt is t.RawGetInt, which would miss the keys outside the list.
func itemAt(t *lua.LTable, i int) lua.LValue {
	if i < 1 || i >= lua.MaxArrayIndex {
		return t.RawGet(lua.LNumber(i))
	}
	return t.RawGetInt(i)
}

// room is what a new field of a table costs.
func (s *session) room(t *lua.LTable, key lua.LValue) int64 {
	if index := listIndex(key); index > 0 {
		return s.slots(t, int64(index-t.MaxN())) // the list is filled up to the index
	}
	_, named := key.(lua.LString)
	first, _ := t.Next(lua.LNil)
	switch {
	case first == lua.LNil && named:
		return firstNameCost
	case first == lua.LNil:
		return otherKeyCost
	case named && first.Type() == lua.LTNumber && !s.mixed[t]:
		if s.mixed == nil {
			s.mixed = map[*lua.LTable]bool{}
		}
		s.mixed[t] = true
		return firstNameCost
	}
	return fieldCost
}

// listCost is what the items of a new list cost.
func listCost(n int) int64 {
	return int64(n)*slotCost + int64(max(n-denseKeys, 0))*fieldCost
}

// slots is what n further items at the end of a list cost.
func (s *session) slots(t *lua.LTable, n int64) int64 {
	cost := max(n, 1) * slotCost
	if t.MaxN() == 0 {
		cost += firstSlotCost
	}
	return cost
}

// openTable makes the table library. What allocates or calls back is the session's own.
func (s *session) openTable(shared *library) *lua.LTable {
	return s.functions(shared.table, map[string]lua.LGFunction{
		"insert": s.tableInsert, "concat": s.tableConcat, "unpack": s.unpack, "sort": s.tableSort, "remove": s.tableRemove,
	})
}

// tableSort sorts a list. A comparison costs steps, and more of them for long texts that begin alike. If one fails, the list stays as it was.
func (s *session) tableSort(l *lua.LState) int {
	t, before := l.CheckTable(1), l.OptFunction(2, nil)
	less := func(a, b lua.LValue) bool { return s.less(l, a, b) }
	if before != nil {
		less = func(a, b lua.LValue) bool {
			s.work(l, 1)
			return lua.LVAsBool(callForValue(l, before, a, b))
		}
	}
	n := lengthOf(t)
	s.alloc(l, int64(n)*16)
	items := make([]lua.LValue, n)
	for i := range items {
		items[i] = itemAt(t, i+1)
	}
	quicksort(items, less)
	for i, item := range items {
		noteAssignment(l, t, lua.LNumber(i+1), item)
		t.RawSetInt(i+1, item)
	}
	return 0
}

// less is the operator < where nothing else counts its steps.
func (s *session) less(l *lua.LState, a, b lua.LValue) bool {
	x, isText := a.(lua.LString)
	y, too := b.(lua.LString)
	if isText && too {
		s.work(l, 1+min(len(x), len(y))/64)
		return x < y
	}
	s.work(l, 1)
	return l.LessThan(a, b)
}

func (s *session) tableInsert(l *lua.LState) int {
	t := l.CheckTable(1)
	switch l.GetTop() {
	case 2:
		s.store(l, t, lua.LNumber(lengthOf(t)+1), l.Get(2))
	case 3:
		at, n := checkInt(l, 2), lengthOf(t)
		if at < 1 || at > n || n+1 >= denseKeys {
			for i := n + 1; i > at; i-- {
				s.work(l, 1)
				s.store(l, t, lua.LNumber(i), itemAt(t, i-1))
			}
			s.store(l, t, lua.LNumber(at), l.Get(3))
			return 0
		}
		s.alloc(l, s.slots(t, 1))
		s.work(l, (n-at+1)/64)
		noteAssignment(l, t, lua.LNumber(at), l.Get(3))
		dropTrailingNils(t, n)
		t.Insert(at, alone(l.Get(3)))
	default:
		l.RaiseError("table.insert takes a table, an optional position, and a value")
	}
	return 0
}

// dropTrailingNils shortens the slice of a list of n items by one unused place, if it has one. Insert always lengthens the slice,
// which must stay below denseKeys.
func dropTrailingNils(t *lua.LTable, n int) { t.Remove(n + 1) }

func tableGetn(l *lua.LState) int {
	l.Push(lua.LNumber(lengthOf(l.CheckTable(1))))
	return 1
}

func tableMaxn(l *lua.LState) int {
	var largest lua.LNumber
	l.CheckTable(1).ForEach(func(key, _ lua.LValue) {
		chargeSteps(l, 1)
		if n, ok := key.(lua.LNumber); ok {
			largest = max(largest, n)
		}
	})
	l.Push(largest)
	return 1
}

func (s *session) tableRemove(l *lua.LState) int {
	t := l.CheckTable(1)
	n := lengthOf(t)
	at := optInt(l, 2, n)
	if at < 1 || at > n {
		return 0
	}
	s.work(l, (n-at)/64)
	noteAssignment(l, t, lua.LNumber(at), lua.LNil)
	l.Push(itemAt(t, at))
	if n < denseKeys {
		t.Remove(at)
	} else {
		s.work(l, n-at)
		for i := at; i <= n; i++ {
			t.RawSetInt(i, itemAt(t, i+1))
		}
	}
	if n == 1 {
		s.markList(t)
	}
	return 1
}

func (s *session) tableConcat(l *lua.LState) int {
	t, sep := l.CheckTable(1), optString(l, 2, "")
	from, to := optInt(l, 3, 1), optInt(l, 4, lengthOf(t))
	total := int64(stringCost)
	for i := from; i <= to; i++ {
		v := itemAt(t, i)
		if !lua.LVCanConvToString(v) {
			l.RaiseError("table.concat: item %d is a %s", i, v.Type())
		}
		total += int64(len(stringOf(v)))
		if i < to {
			total += int64(len(sep))
		}
		if i%64 == 0 {
			s.work(l, 64)
		}
	}
	s.alloc(l, total)
	s.work(l, int(total/64))
	var b strings.Builder
	b.Grow(int(total))
	for i := from; i <= to; i++ {
		b.WriteString(stringOf(itemAt(t, i)))
		if i < to {
			b.WriteString(sep)
		}
	}
	l.Push(lua.LString(s.meter.track(b.String())))
	return 1
}
