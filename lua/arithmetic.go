package lua

import (
	"math"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// This file replaces the arithmetic of the interpreter, gopher-lua, where it differs from Lua 5.1: the operators % and
// ^, and strings that are used as numbers. Before a script is compiled, rewrite.go turns % and ^ into calls of
// operator.call. Arithmetic on strings gets there through metamethods.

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
