package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// stringFormat is string.format. As in C Lua a width and a precision have two digits at most.
func (s *session) stringFormat(l *lua.LState) int {
	format := checkString(l, 1)
	out := builder{s: s, l: l}
	arg := 1
	for {
		i := strings.IndexByte(format, '%')
		if i < 0 {
			break
		}
		out.write(format[:i])
		format = format[i+1:]
		if strings.HasPrefix(format, "%") {
			out.write("%")
			format = format[1:]
			continue
		}
		flags := s.flags(l, format)
		if len(flags) == len(format) {
			l.RaiseError("string.format: incomplete format specifier %%%s", flags)
		}
		verb := format[len(flags)]
		format = format[len(flags)+1:]
		arg++
		if arg > l.GetTop() {
			l.RaiseError("string.format: there is no value for %%%s%c", flags, verb)
		}
		out.write(s.formatted(l, flags, verb, arg))
	}
	out.write(format)
	out.push()
	return 1
}

// flags reads flags, width and precision.
func (s *session) flags(l *lua.LState, format string) string {
	i := 0
	digits := func() {
		from := i
		for i < len(format) && '0' <= format[i] && format[i] <= '9' {
			i++
		}
		if i-from > 2 {
			l.RaiseError("string.format: a width or precision has more than two digits")
		}
	}
	for i < len(format) && strings.IndexByte("-+ #0", format[i]) >= 0 {
		if i++; i > 5 {
			l.RaiseError("string.format: too many flags")
		}
	}
	digits()
	if i < len(format) && format[i] == '.' {
		i++
		digits()
	}
	return format[:i]
}

func (s *session) formatted(l *lua.LState, flags string, verb byte, arg int) string {
	c := readConversion(flags)
	switch verb {
	case 'd', 'i':
		n := checkWhole(l, arg, 1<<63)
		return c.integer(c.sign(n < 0), uint64(math.Abs(n)), 10)
	case 'u', 'o', 'x', 'X':
		return c.unsigned(checkWhole(l, arg, 1<<64), verb)
	case 'c':
		return c.padded(string([]byte{byte(int64(checkWhole(l, arg, 1<<63)))}))
	case 'e', 'f', 'g':
		return c.float(checkNumber(l, arg), verb)
	case 'E', 'G':
		return strings.ToUpper(c.float(checkNumber(l, arg), verb-'A'+'a'))
	case 's':
		if isSecret(l.Get(arg)) {
			l.RaiseError("string.format: a secret cannot be converted to a string; concatenate it with the .. operator instead (the result is also a secret)")
		}
		text := s.shown(l, l.CheckAny(arg))
		if flags == "" {
			return text
		}
		s.alloc(l, int64(len(text))+stringCost)
		if c.precision >= 0 {
			text = text[:min(len(text), c.precision)]
		}
		return c.padded(text)
	case 'q':
		return s.quoted(l, checkString(l, arg))
	}
	l.RaiseError("string.format: %%%c is not a valid format specifier", verb)
	return ""
}

// checkWhole is an argument without its fraction. It must fit 64 bits, and be less than limit.
func checkWhole(l *lua.LState, arg int, limit float64) float64 {
	n := checkNumber(l, arg)
	if math.IsNaN(n) || n < math.MinInt64 || n >= limit {
		l.ArgError(arg, "the number has no integer representation")
	}
	return math.Trunc(n)
}

// conversion is what stands between a % and its verb. It follows C: Go's fmt counts characters where C counts bytes, and
// treats signs, zeros and prefixes differently.
type conversion struct {
	flags     string
	width     int
	precision int // -1 if none is given
}

func readConversion(text string) conversion {
	sizes := strings.TrimLeft(text, "-+ #0")
	width, precision, hasPrecision := strings.Cut(sizes, ".")
	c := conversion{flags: text[:len(text)-len(sizes)], precision: -1}
	c.width, _ = strconv.Atoi("0" + width)
	if hasPrecision {
		c.precision, _ = strconv.Atoi("0" + precision)
	}
	return c
}

func (c conversion) has(flag rune) bool { return strings.ContainsRune(c.flags, flag) }

func (c conversion) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case c.has('+'):
		return "+"
	case c.has(' '):
		return " "
	}
	return ""
}

func (c conversion) padded(text string) string {
	padding := strings.Repeat(" ", max(c.width-len(text), 0))
	if c.has('-') {
		return text + padding
	}
	return padding + text
}

func (c conversion) paddedNumber(prefix, digits string) string {
	if c.has('0') && !c.has('-') {
		digits = leadingZeros(digits, c.width-len(prefix))
	}
	return c.padded(prefix + digits)
}

func leadingZeros(digits string, width int) string {
	return strings.Repeat("0", max(width-len(digits), 0)) + digits
}

func (c conversion) integer(prefix string, n uint64, base int) string {
	digits := strings.TrimPrefix(strconv.FormatUint(n, base), "0")
	if base == 8 && c.has('#') {
		digits = "0" + digits
	}
	if c.precision < 0 {
		return c.paddedNumber(prefix, leadingZeros(digits, 1))
	}
	return c.padded(prefix + leadingZeros(digits, c.precision))
}

func (c conversion) unsigned(n float64, verb byte) string {
	bits := uint64(math.Abs(n))
	if n < 0 {
		bits = -bits
	}
	prefix := ""
	if c.has('#') && bits != 0 {
		prefix = "0x"
	}
	switch verb {
	case 'u':
		return c.integer("", bits, 10)
	case 'o':
		return c.integer("", bits, 8)
	case 'x':
		return c.integer(prefix, bits, 16)
	}
	return strings.ToUpper(c.integer(prefix, bits, 16))
}

func (c conversion) float(n float64, verb byte) string {
	if math.IsInf(n, 0) || math.IsNaN(n) {
		return c.padded(c.sign(n < 0) + formatNumber(math.Abs(n)))
	}
	if c.precision < 0 {
		c.precision = 6
	}
	format := "%.*"
	if c.has('#') {
		format = "%#.*"
	}
	return c.paddedNumber(c.sign(math.Signbit(n)), fmt.Sprintf(format+string(verb), c.precision, math.Abs(n)))
}

// quoted is a text as Lua reads it.
func (s *session) quoted(l *lua.LState, text string) string {
	s.alloc(l, 5*int64(len(text))+stringCost)
	s.work(l, len(text)/16)
	var b strings.Builder
	b.WriteByte('"')
	for i := range len(text) {
		switch c := text[i]; c {
		case '"', '\\', '\n':
			b.WriteByte('\\')
			b.WriteByte(c)
		case '\r':
			b.WriteString(`\r`)
		case 0:
			b.WriteString(`\000`)
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}
