package lua

import (
	"errors"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// This file converts between numbers and strings by the rules of Lua 5.1, where gopher-lua uses those of Go. The check
// and opt functions read a required or an optional argument of a library function from the Lua stack.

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
