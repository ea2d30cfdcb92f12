package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	lua "github.com/yuin/gopher-lua"
)

// osFuncs are the read-only part of Lua's library os. Their time zone is UTC, so that every machine computes the same results.
func osFuncs() []Func {
	seconds := Param{Name: "seconds", Type: typeNumber, Doc: "seconds since 1970"}
	return []Func{
		{
			Name: "os.time", Doc: "Returns the current time, or the UTC date that you pass, as whole seconds since 1970.",
			Params:  []Param{{Name: "date", Type: typeTable, Optional: true, Doc: "`year`, `month` and `day`, and optionally `hour` (default: 12), `min` and `sec`"}},
			Returns: []Param{seconds}, Errors: "the year, month or day is missing",
			Example: `assert(os.time({year = 1970, month = 1, day = 2, hour = 0}) == 86400)`, builtin: osTime, raw: true,
		},
		{
			Name: "os.date", Doc: "Formats a time as a string or as a table. The time zone is always UTC, and names are in English.",
			Params: []Param{
				{Name: "format", Type: typeText, Optional: true, Default: "%c", Doc: "a format of strftime, or `*t` for a table"},
				{Name: "seconds", Type: typeNumber, Optional: true, Doc: "seconds since 1970; by default the current time"},
			},
			Returns: []Param{{Name: "date", Type: typeAny, Doc: "the text, or a table with `year`, `month`, `day`, `hour`, `min`, `sec`, `wday`, `yday` and `isdst`"}},
			Example: `assert(os.date("%Y-%m-%d", 0) == "1970-01-01")`, builtin: osDate, raw: true,
		},
		{
			Name: "os.clock", Doc: "A clock for measuring durations: subtract two of its values. " +
				"Unlike in Lua 5.1, the clock does not start at 0, and includes time spent waiting.",
			Returns: []Param{seconds}, Example: `local started = os.clock()`, builtin: timeNow, raw: true,
		},
		{
			Name: "os.difftime", Doc: "Returns the difference between two times, in whole seconds.",
			Params:  []Param{{Name: "later", Type: typeNumber, Doc: "a time"}, {Name: "earlier", Type: typeNumber, Optional: true, Default: 0.0, Doc: "a time"}},
			Returns: []Param{{Name: "seconds", Type: typeNumber, Doc: "the difference"}},
			Example: `assert(os.difftime(5, 3) == 2)`, builtin: osDifftime, raw: true,
		},
	}
}

func osDifftime(_ *session, l *lua.LState, _ []Value) int {
	l.Push(lua.LNumber(checkInt(l, 1) - optInt(l, 2, 0)))
	return 1
}

func osTime(s *session, l *lua.LState, _ []Value) int {
	if l.Get(1) == lua.LNil {
		l.Push(lua.LNumber(math.Floor(s.readClock(l))))
		return 1
	}
	date := l.CheckTable(1)
	const required = -1
	field := func(name string, otherwise int) int {
		if n, ok := parseNumber(stringOf(l.GetField(date, name))); ok {
			return int(n)
		}
		if otherwise == required {
			l.RaiseError("os.time: field '%s' missing in date table", name)
		}
		return otherwise
	}
	year, month, day := field("year", required), field("month", required), field("day", required)
	t := time.Date(year, time.Month(month), day, field("hour", 12), field("min", 0), field("sec", 0), 0, time.UTC)
	l.Push(lua.LNumber(t.Unix()))
	return 1
}

// maxDateSeconds is about the last time whose year fits the C library's integer.
const maxDateSeconds = 6.7e16

func osDate(s *session, l *lua.LState, _ []Value) int {
	format := strings.TrimPrefix(optString(l, 1, "%c"), "!")
	var seconds float64
	if l.Get(2) == lua.LNil {
		seconds = s.readClock(l)
	} else {
		seconds = checkNumber(l, 2)
	}
	if math.IsNaN(seconds) || math.Abs(seconds) > maxDateSeconds {
		l.Push(lua.LNil)
		return 1
	}
	t := time.Unix(int64(seconds), 0).UTC()
	if format != "*t" {
		const longestConversion = 32
		s.work(l, len(format))
		s.alloc(l, int64(len(format)+strings.Count(format, "%")*longestConversion)+stringCost)
		s.text(l, strftime(format, t))
		return 1
	}
	date, err := s.lua(l, map[string]Value{
		"year": t.Year(), "month": int(t.Month()), "day": t.Day(), "hour": t.Hour(), "min": t.Minute(), "sec": t.Second(),
		"wday": int(t.Weekday()) + 1, "yday": t.YearDay(), "isdst": false,
	})
	s.must(l, err)
	l.Push(date)
	return 1
}

// strftime formats a time as the C library does in the locale "C".
func strftime(format string, t time.Time) string {
	var b strings.Builder
	for i := 0; i < len(format); i++ {
		if format[i] != '%' || i == len(format)-1 {
			b.WriteByte(format[i])
			continue
		}
		i++
		b.WriteString(dateConversion(format[i], t))
	}
	return b.String()
}

// dateLayouts are the conversions that Go's layouts can express.
var dateLayouts = map[byte]string{
	'a': "Mon", 'A': "Monday", 'b': "Jan", 'B': "January", 'd': "02", 'D': "01/02/06", 'e': "_2", 'h': "Jan", 'H': "15", 'I': "03",
	'j': "002", 'm': "01", 'M': "04", 'n': "\n", 'p': "PM", 'P': "pm", 'r': "03:04:05 PM", 'R': "15:04", 'S': "05", 't': "\t",
	'T': time.TimeOnly, 'x': "01/02/06", 'X': time.TimeOnly, 'y': "06", 'z': "-0700", 'Z': "MST", '%': "%",
}

func dateConversion(letter byte, t time.Time) string {
	if layout, ok := dateLayouts[letter]; ok {
		return t.Format(layout)
	}
	isoYear, isoWeek := t.ISOWeek()
	sinceSunday := int(t.Weekday())
	sinceMonday := (sinceSunday + 6) % 7
	switch letter {
	case 'c':
		return strftime("%a %b %e %T %Y", t)
	case 'C':
		return fmt.Sprintf("%02d", t.Year()/100)
	case 'F':
		return strftime("%Y-%m-%d", t)
	case 'g':
		return fmt.Sprintf("%02d", isoYear%100)
	case 'G':
		return strconv.Itoa(isoYear)
	case 'k':
		return fmt.Sprintf("%2d", t.Hour())
	case 'l':
		return fmt.Sprintf("%2s", t.Format("3"))
	case 's':
		return strconv.FormatInt(t.Unix(), 10)
	case 'u':
		return strconv.Itoa(sinceMonday + 1)
	case 'U':
		return fmt.Sprintf("%02d", (t.YearDay()+6-sinceSunday)/7)
	case 'V':
		return fmt.Sprintf("%02d", isoWeek)
	case 'w':
		return strconv.Itoa(sinceSunday)
	case 'W':
		return fmt.Sprintf("%02d", (t.YearDay()+6-sinceMonday)/7)
	case 'Y':
		return strconv.Itoa(t.Year())
	}
	return string([]byte{'%', letter})
}
