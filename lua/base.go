package lua

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	lua "github.com/yuin/gopher-lua"
)

// kept are the basic functions that scripts have from the interpreter. The others are replaced, or taken out: what
// reads files, compiles text, or reaches into functions.
var kept = map[string]bool{
	"_VERSION": true, "getmetatable": true, "rawequal": true, "rawget": true, "type": true,
}

// library are the functions that hold no state, so that all interpreters share them.
type library struct {
	base, math, table []entry
	arithmetic        []entry // see stringArithmetic
}

type entry struct {
	name  string
	value lua.LValue
}

func newLibrary() library {
	l := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer l.Close()
	lua.OpenBase(l)
	entries := func(functions map[string]lua.LGFunction, all ...entry) []entry {
		for _, name := range keysOf(functions) {
			all = append(all, entry{name, l.NewFunction(functions[name])})
		}
		return all
	}
	base := entries(map[string]lua.LGFunction{
		"next": nextField, "pairs": pairsWith(l.NewFunction(nextField)), "select": selectArguments, "tonumber": tonumber,
		"ipairs": ipairsWith(l.NewFunction(nextItem)),
	})
	for _, name := range keysOf(kept) {
		base = append(base, entry{name, l.GetGlobal(name)})
	}
	return library{
		base:       base,
		math:       entries(mathFunctions(), entry{"pi", lua.LNumber(math.Pi)}, entry{"huge", lua.LNumber(math.Inf(1))}),
		table:      entries(map[string]lua.LGFunction{"getn": tableGetn, "maxn": tableMaxn}),
		arithmetic: entries(stringArithmetic()),
	}
}

// functions makes a table of shared functions and of the session's own.
func (s *session) functions(shared []entry, own map[string]lua.LGFunction) *lua.LTable {
	t := s.state.CreateTable(0, len(shared)+len(own))
	for _, e := range shared {
		t.RawSetString(e.name, e.value)
	}
	for name, f := range own {
		t.RawSetString(name, s.state.NewFunction(f))
	}
	return t
}

// open gives a new interpreter its library.
func (s *session) open() {
	l, shared := s.state, &s.script.runtime.library
	globals := l.G.Global
	globals.RawSetString("_G", globals)
	for _, e := range shared.base {
		globals.RawSetString(e.name, e.value)
	}
	for name, f := range map[string]lua.LGFunction{
		"pcall": s.pcall, "xpcall": s.xpcall, "print": s.print, "rawset": s.rawset, "require": s.require,
		"setmetatable": s.setmetatable, "tostring": s.tostring, "unpack": s.unpack, "assert": s.assert, "error": s.raiseValue,
	} {
		globals.RawSetString(name, l.NewFunction(f))
	}
	s.charges = s.hiddenFunctions()
	globals.RawSetString("math", s.openMath(shared.math))
	globals.RawSetString("table", s.openTable(shared))
	s.openString(globals)
	s.openNil()
	if s.call.API != nil {
		s.bind(s.call.API)
	}
}

// openNil makes errors say what was nil: a slip in the name of a function is the most common one.
func (s *session) openNil() {
	meta := s.state.CreateTable(0, 3)
	meta.RawSetString("__metatable", lua.LFalse)
	meta.RawSetString("__call", s.state.NewFunction(func(l *lua.LState) int {
		name := ""
		if frame, ok := l.GetStack(0); ok {
			if _, err := l.GetInfo("n", frame, lua.LNil); err == nil && identifier.MatchString(frame.Name) {
				name = frame.Name
			}
		}
		if name == "" {
			l.RaiseError("attempt to call a nil value")
		}
		l.RaiseError("the function %q is not defined (nil).%s", name, cmp.Or(s.shadowedGlobalHint(name), s.callHint(l, name)))
		return 0
	}))
	meta.RawSetString("__len", s.state.NewFunction(func(l *lua.LState) int {
		l.RaiseError("attempt to get the length of a nil value")
		return 0
	}))
	meta.RawSetString("__index", s.state.NewFunction(func(l *lua.LState) int {
		if name := s.missing(l, l.Get(2)); name != "" {
			l.RaiseError("%q is not defined (nil).%s", name, cmp.Or(elsewhere[name], s.shadowedGlobalHint(name), diag.DidYouMean(name, s.globalNames())))
		}
		l.RaiseError("attempt to read the field %s of a nil value", shortKey(l.Get(2)))
		return 0
	}))
	s.state.SetMetatable(lua.LNil, meta)
}

// elsewhere says what there is instead of libraries that scripts do not have.
var elsewhere = map[string]string{
	"io": " Use host:read() and host:write() for files on hosts, and print() for output.",
}

// suggesting is what it costs to find a name that is like another, in steps.
const suggesting = 2000

// missing is the global variable that is nil where the running line reads a field; "" if it could be anything else that is. The line is
// all that the interpreter tells, so each read of that field in it counts.
func (s *session) missing(l *lua.LState, field lua.LValue) string {
	p, line := s.runningLine(l)
	if p == nil {
		return ""
	}
	found := ""
	for i, instruction := range p.Code {
		if p.DbgSourcePositions[i] != line || !mayRead(p, instruction, field) {
			continue
		}
		name := globalBefore(p, i)
		switch {
		case name == "", found != "" && found != name && l.G.Global.RawGetString(name) == lua.LNil:
			return ""
		case l.G.Global.RawGetString(name) == lua.LNil:
			found = name
		}
	}
	return found
}

// runningLine is the function and line that have called a metamethod; nil if unknown. It charges for a search of the function.
func (s *session) runningLine(l *lua.LState) (*lua.FunctionProto, int) {
	frame, ok := l.GetStack(1)
	if !ok {
		return nil, 0
	}
	running, err := l.GetInfo("fl", frame, lua.LNil)
	f, ok := running.(*lua.LFunction)
	if err != nil || !ok || f.Proto == nil || s.meter.work(len(f.Proto.Code)+suggesting) != nil {
		return nil, 0
	}
	return f.Proto, frame.CurrentLine
}

// mayRead reports whether an instruction reads a field, or one whose name is only known when it runs.
func mayRead(p *lua.FunctionProto, instruction uint32, field lua.LValue) bool {
	switch int(instruction >> 26) {
	case lua.OP_GETTABLE, lua.OP_GETTABLEKS, lua.OP_SELF:
		key := instruction >> 9 & 0x1ff
		return key < 0x100 || p.Constants[key-0x100] == field
	}
	return false
}

// globalBefore is the global variable of which an instruction reads a field: the one before has fetched it. "" if it is something else.
func globalBefore(p *lua.FunctionProto, i int) string {
	if fetch := p.Code[max(i-1, 0)]; int(fetch>>26) == lua.OP_GETGLOBAL && fetch>>18&0xff == p.Code[i]&0x1ff {
		return p.Constants[fetch&0x3ffff].String()
	}
	return ""
}

func (s *session) globalNames() []string {
	var all []string
	s.state.G.Global.ForEach(func(name, _ lua.LValue) { all = append(all, name.String()) })
	slices.Sort(all)
	return all
}

// openMath replaces the random functions, which use a source that is the whole program's.
func (s *session) openMath(shared []entry) *lua.LTable {
	random := func(l *lua.LState) int {
		switch low, high := 1, 0; l.GetTop() {
		case 0:
			l.Push(lua.LNumber(s.randomOf(l).Float64()))
		default:
			if high = checkInt(l, 1); l.GetTop() > 1 {
				low, high = high, checkInt(l, 2)
			}
			if high < low || high-low < 0 {
				l.RaiseError("math.random: the interval from %d to %d is empty", low, high)
			}
			l.Push(lua.LNumber(float64(low) + float64(s.randomOf(l).Uint64N(uint64(high-low)+1))))
		}
		return 1
	}
	seed := func(l *lua.LState) int {
		s.seedRandom(l, uint64(checkInt(l, 1)))
		return 0
	}
	return s.functions(shared, map[string]lua.LGFunction{"random": random, "randomseed": seed})
}

// pcall is Lua's, except that nothing catches the end of the call itself, and that the text of an error is charged.
func (s *session) pcall(l *lua.LState) int {
	l.CheckAny(1)
	if err := s.protected(l, l.GetTop()-1); err != nil {
		l.Push(lua.LFalse)
		l.Push(err)
		return 2
	}
	l.Insert(lua.LTrue, 1)
	return l.GetTop()
}

// xpcall calls its handler when the stack is unwound: there is no debug library that could look at it.
func (s *session) xpcall(l *lua.LState) int {
	f, handler := l.CheckAny(1), l.CheckAny(2)
	l.SetTop(0)
	l.Push(f)
	err := s.protected(l, 0)
	if err == nil {
		l.Insert(lua.LTrue, 1)
		return l.GetTop()
	}
	l.Push(lua.LFalse)
	for range maxHandlings {
		l.Push(handler)
		l.Push(err)
		if err = s.protected(l, 1); err == nil {
			l.SetTop(2)
			return 2
		}
	}
	l.Push(lua.LString("error in error handling"))
	return 2
}

// maxHandlings is how often xpcall calls a handler that fails: it gets its own error too.
const maxHandlings = 10

// caughtWork is what an error costs that is caught, in steps: the interpreter lists the calls that led to it.
const caughtWork = 5000

// protected calls what was pushed with n arguments and returns what it raised.
func (s *session) protected(l *lua.LState, n int) lua.LValue {
	err := catch(l, n, lua.MultRet)
	if err == nil {
		return nil
	}
	s.must(l, s.meter.over)
	if scope := s.scopeOf(l); scope != nil && scope.HasDiverged() {
		s.raiseDiverged(l)
	}
	s.explained = false
	s.work(l, caughtWork)
	raised, ok := err.(*lua.ApiError) //nolint:errorlint // PCall returns it as it is
	if !ok {
		return lua.LString(err.Error())
	}
	if verdictOf(raised.Object) != nil {
		l.Error(raised.Object, 0) // what the script decided is not caught
	}
	s.onPurpose = false
	if text, ok := raised.Object.(lua.LString); ok {
		s.alloc(l, int64(len(text))+stringCost)
	}
	return raised.Object
}

func (s *session) print(l *lua.LState) int {
	parts := make([]string, 0, l.GetTop())
	total := 0
	tostring := l.GetGlobal("tostring")
	for i := 1; i <= l.GetTop(); i++ {
		part := printedBy(l, tostring, l.Get(i))
		total += len(part) + 1
		s.must(l, s.meter.print(len(part)+1))
		parts = append(parts, part)
	}
	s.alloc(l, int64(total))
	s.tell(l, strings.Join(parts, "\t"))
	return 0
}

// printedBy converts a value with the script's tostring, which it may have replaced.
func printedBy(l *lua.LState, tostring, v lua.LValue) string {
	l.Push(tostring)
	l.Push(v)
	l.Call(1, 1)
	text := l.Get(-1)
	l.Pop(1)
	if !lua.LVCanConvToString(text) {
		l.RaiseError("print needs a string from tostring, but got %s", text.Type())
	}
	return stringOf(text)
}

// tell hands lines to whoever listens.
func (s *session) tell(l *lua.LState, text string) {
	if s.call.Print == nil || s.inCompletedStep(l) {
		return
	}
	for line := range strings.SplitSeq(text, "\n") {
		s.call.Print(line)
	}
}

// shown is what tostring gives.
func (s *session) shown(l *lua.LState, v lua.LValue) string {
	method := l.GetMetaField(v, "__tostring")
	if method == lua.LNil {
		return stringOf(v)
	}
	shown := callForValue(l, method, v)
	if !lua.LVCanConvToString(shown) {
		l.RaiseError("__tostring must return a string")
	}
	return stringOf(shown)
}

func (s *session) tostring(l *lua.LState) int {
	if text, ok := l.CheckAny(1).(lua.LString); ok {
		l.Push(text)
		return 1
	}
	method := l.GetMetaField(l.Get(1), "__tostring")
	if method == lua.LNil {
		s.newText(l, stringOf(l.Get(1)))
		return 1
	}
	shown := callForValue(l, method, l.Get(1))
	s.alloc(l, int64(len(lua.LVAsString(shown)))+stringCost)
	l.Push(shown)
	return 1
}

// setmetatable is for tables only: the metatables of strings and of pxrun's objects are not the script's.
func (s *session) setmetatable(l *lua.LState) int {
	t := l.CheckTable(1)
	l.CheckTypes(2, lua.LTNil, lua.LTTable)
	if m, ok := t.Metatable.(*lua.LTable); ok && m.RawGetString("__metatable") != lua.LNil {
		l.RaiseError("cannot change a protected metatable")
	}
	noteChange(observationOf(l), t)
	t.Metatable = l.Get(2)
	l.SetTop(1)
	return 1
}

func (s *session) unpack(l *lua.LState) int {
	t, from := l.CheckTable(1), optInt(l, 2, 1)
	to := optInt(l, 3, lengthOf(t))
	if to < from {
		return 0
	}
	if n := to - from; n < 0 || n >= maxResults {
		l.RaiseError("unpack: more than %d values", maxResults)
	}
	s.work(l, to-from)
	for i := from; i <= to; i++ {
		l.Push(itemAt(t, i))
	}
	return to - from + 1
}
