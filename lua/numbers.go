package lua

import (
	"math"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	lua "github.com/yuin/gopher-lua"
)

// number formats as Lua 5.1 does, with %.14g, except that integers keep all their digits: sizes in bytes can have more than 14.
func number(n float64) string {
	switch {
	case math.IsNaN(n):
		return "nan"
	case math.IsInf(n, 1):
		return "inf"
	case math.IsInf(n, -1):
		return "-inf"
	case n == math.Trunc(n) && math.Abs(n) < 1<<63:
		return strconv.FormatInt(int64(n), 10)
	}
	return strconv.FormatFloat(n, 'g', 14, 64)
}

// stringOf is v.String(), which would format numbers as Go does.
func stringOf(v lua.LValue) string {
	if n, ok := v.(lua.LNumber); ok {
		return number(float64(n))
	}
	return v.String()
}

// checkString is l.CheckString with Lua's number format.
func checkString(l *lua.LState, arg int) string {
	if n, ok := l.Get(arg).(lua.LNumber); ok {
		return number(float64(n))
	}
	return l.CheckString(arg)
}

var decimal = lazy.Compile(`^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?$`)

// maxDecimal bounds the text that is matched against decimal, in bytes.
const maxDecimal = 100

// tonumber adds what the interpreter's function rejects and Lua accepts: "1e3", integers beyond 63 bits, and a trailing carriage return.
func tonumber(builtin lua.LGFunction) lua.LGFunction {
	return func(l *lua.LState) int {
		if raw, ok := l.Get(1).(lua.LString); ok && l.Get(2) == lua.LNil && len(raw) <= maxDecimal {
			text := strings.TrimSpace(string(raw))
			if n, err := strconv.ParseFloat(text, 64); err == nil && decimal.MatchString(text) {
				l.Push(lua.LNumber(n))
				return 1
			}
		}
		return builtin(l)
	}
}
