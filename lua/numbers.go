package lua

import (
	"errors"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// This file converts between numbers and strings by the rules of Lua 5.1, where gopher-lua uses those of Go. The check and opt
// functions read a required or an optional argument of a library function from the Lua stack.
//
// It also replaces gopher-lua's arithmetic where it differs from Lua 5.1: the operators % and ^, and strings that are used as
// numbers. Before a script is compiled, rewrite.go turns % and ^ into calls of operator.call. Arithmetic on strings gets there
// through metamethods.

// formatNumber formats as Lua 5.1 does, with %.14g, except that integers keep all their digits: sizes in bytes can have more than 14.
func formatNumber(n float64) string {
	switch {
	case math.IsNaN(n):
		return "nan"
	case math.IsInf(n, 1):
		return "inf"
	case math.IsInf(n, -1):
		return "-inf"
	case n == 0 && math.Signbit(n):
		return "-0"
	case n == math.Trunc(n) && math.Abs(n) < 1<<63:
		return strconv.FormatInt(int64(n), 10)
	}
	return strconv.FormatFloat(n, 'g', 14, 64)
}

// stringOf is like v.String(), but formats numbers as Lua does.
func stringOf(v lua.LValue) string {
	if n, ok := v.(lua.LNumber); ok {
		return formatNumber(float64(n))
	}
	return v.String()
}

// checkString is l.CheckString with Lua's number format.
func checkString(l *lua.LState, arg int) string {
	if n, ok := l.Get(arg).(lua.LNumber); ok {
		return formatNumber(float64(n))
	}
	return l.CheckString(arg)
}

func optString(l *lua.LState, arg int, otherwise string) string {
	if l.Get(arg) == lua.LNil {
		return otherwise
	}
	return checkString(l, arg)
}

// checkNumber is l.CheckNumber with Lua's reading of strings.
func checkNumber(l *lua.LState, arg int) float64 {
	n, ok := toNumber(l, l.Get(arg))
	if !ok {
		l.TypeError(arg, lua.LTNumber)
	}
	return n
}

func checkInt(l *lua.LState, arg int) int { return int(checkNumber(l, arg)) }

func optInt(l *lua.LState, arg, otherwise int) int {
	if l.Get(arg) == lua.LNil {
		return otherwise
	}
	return checkInt(l, arg)
}

// spaces may stand around a number.
const spaces = " \t\n\v\f\r"

// parseNumber reads a decimal or hexadecimal number, as C's strtod does. The words "inf" and "nan" are no numbers: a gate
// that compared them with a threshold could open.
func parseNumber(text string) (float64, bool) {
	text = strings.Trim(text, spaces)
	if strings.ContainsAny(text, "_nN") { // Go would accept 0x1_0, and "inf" and "nan", which both have an n
		return 0, false
	}
	if strings.ContainsAny(text, "xX") && !strings.ContainsAny(text, "pP") {
		text += "p0" // Go requires an exponent in a hexadecimal number
	}
	n, err := strconv.ParseFloat(text, 64)
	return n, err == nil || errors.Is(err, strconv.ErrRange)
}

// parseInteger reads a whole number in a base from 2 to 36.
func parseInteger(text string, base int) (float64, bool) {
	text, negative := strings.CutPrefix(strings.Trim(text, spaces), "-")
	if !negative {
		text = strings.TrimPrefix(text, "+")
	}
	if base == 16 {
		text = strings.TrimPrefix(strings.ToLower(text), "0x")
	}
	n, err := strconv.ParseUint(text, base, 64)
	ok := err == nil || errors.Is(err, strconv.ErrRange)
	if negative {
		return -float64(n), ok
	}
	return float64(n), ok
}

// toNumber converts a Lua number or a numeric string. It reports false for any other value.
func toNumber(l *lua.LState, v lua.LValue) (float64, bool) {
	switch v := v.(type) {
	case lua.LNumber:
		return float64(v), true
	case lua.LString:
		chargeSteps(l, len(v)/16) // parsing a long string counts against the script's limit of steps
		return parseNumber(string(v))
	}
	return 0, false
}

// tonumber implements the Lua function tonumber(value, base). It pushes one result: the number, or nil.
func tonumber(l *lua.LState) int {
	n, ok := toNumber(l, l.CheckAny(1))
	if base := optInt(l, 2, 10); base != 10 {
		if base < 2 || base > 36 {
			l.ArgError(2, "base out of range")
		}
		n, ok = parseInteger(checkString(l, 1), base)
	}
	if ok {
		l.Push(lua.LNumber(n))
	} else {
		l.Push(lua.LNil)
	}
	return 1
}

// operator is an arithmetic operator.
type operator struct {
	metamethod string // the name under which a table can overload the operator
	compute    func(a, b float64) float64
}

var (
	modulo         = operator{"__mod", remainder}
	exponentiation = operator{"__pow", power}
)

// remainder is Lua's %. The conversion rounds the product, which some processors would fuse with the subtraction.
func remainder(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }

// stringArithmetic are the metamethods of strings. Without them the interpreter reads a string as Go does, "010" as 8.
func stringArithmetic() map[string]lua.LGFunction {
	methods := map[string]lua.LGFunction{"__unm": negate}
	for _, o := range []operator{
		{"__add", func(a, b float64) float64 { return a + b }},
		{"__sub", func(a, b float64) float64 { return a - b }},
		{"__mul", func(a, b float64) float64 { return a * b }},
		{"__div", func(a, b float64) float64 { return a / b }},
		modulo,
		exponentiation,
	} {
		methods[o.metamethod] = o.call
	}
	return methods
}

// call applies the operator to its two arguments: `a % b` becomes call(a, b).
//
// In `n % f()`, f may change the local variable n, and Lua then uses the new value. That expression therefore becomes
// call(n, f(), n), and the third argument, which is read after f has run, replaces the first.
func (o operator) call(l *lua.LState) int {
	left, right := l.Get(1), l.Get(2)
	if l.GetTop() > 2 {
		left = l.Get(3)
	}
	a, leftIsNumber := toNumber(l, left)
	b, rightIsNumber := toNumber(l, right)
	if leftIsNumber && rightIsNumber {
		l.Push(lua.LNumber(o.compute(a, b)))
		return 1
	}
	for _, operand := range []lua.LValue{left, right} {
		method := l.GetMetaField(operand, o.metamethod)
		// A string's metamethod is this very function, so calling it would never end.
		if method != lua.LNil && operand.Type() != lua.LTString {
			l.Push(callForValue(l, method, left, right))
			return 1
		}
	}
	l.RaiseError("cannot perform %s operation between %s and %s", strings.TrimPrefix(o.metamethod, "__"), left.Type(), right.Type())
	return 0
}

func negate(l *lua.LState) int {
	n, ok := toNumber(l, l.Get(1))
	if !ok {
		l.RaiseError("attempt to negate a string that is not a number")
	}
	l.Push(lua.LNumber(-n))
	return 1
}

// loopBound converts the start, limit or step of a numeric for loop from a string to a number. It returns any other
// value unchanged, and the interpreter reports the error.
func loopBound(l *lua.LState) int {
	// "return 1" returns the top of the stack, which is the argument itself unless a number is pushed.
	if l.Get(1).Type() != lua.LTString {
		return 1
	}
	if n, ok := toNumber(l, l.Get(1)); ok {
		l.Push(lua.LNumber(n))
	}
	return 1
}

// callForValue calls a function and returns its first result.
func callForValue(l *lua.LState, f lua.LValue, args ...lua.LValue) lua.LValue {
	l.Push(f)
	for _, arg := range args {
		l.Push(arg)
	}
	l.Call(len(args), 1)
	result := l.Get(-1)
	l.Pop(1)
	return result
}
