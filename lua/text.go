package lua

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
)

// textFuncs are helpers for strings. None of them takes a pattern.
func textFuncs() []Func {
	subject := Param{Name: "s", Type: typeText, Doc: "the string"}
	test := func(name, doc, example string, holds func(s, part string) bool) Func {
		return Func{
			Name: name, Doc: doc, Example: "assert(" + name + example + ")",
			Params:  []Param{subject, {Name: "part", Type: typeText, Doc: "plain text, not a pattern"}},
			Returns: []Param{{Name: "found", Type: typeBool, Doc: "the answer"}},
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				return []Value{holds(args[0].(string), args[1].(string))}, nil
			},
		}
	}
	return []Func{
		{
			Name: "text.trim", Doc: "Removes white space from both ends.", Params: []Param{subject},
			Returns: []Param{{Name: "trimmed", Type: typeText, Doc: "the trimmed string"}}, Example: `assert(text.trim(" a b\n") == "a b")`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				return []Value{strings.TrimSpace(args[0].(string))}, nil
			},
		},
		{
			Name: "text.lines", Doc: "The lines of a string of up to 1 MiB, without their endings.", Params: []Param{subject},
			Returns: []Param{{Name: "lines", Type: typeTexts, Doc: "the lines; an empty list if the string is empty"}},
			Example: `assert(#text.lines("a\nb\n") == 2)`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				if len(args[0].(string)) > maxText {
					return nil, errLongText
				}
				var lines []string
				for line := range strings.Lines(args[0].(string)) {
					lines = append(lines, strings.TrimRight(line, "\r\n"))
				}
				return []Value{lines}, nil
			},
		},
		{
			Name: "text.split", Doc: "Splits a string of up to 1 MiB.",
			Params:  []Param{subject, {Name: "separator", Type: typeText, Optional: true, Default: "", Doc: "plain text; by default any sequence of white space"}},
			Returns: []Param{{Name: "parts", Type: typeTexts, Doc: "the parts; an empty list if the string is empty"}},
			Example: `assert(text.split("9.1.4", ".")[2] == "1")`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				s, separator := args[0].(string), args[1].(string)
				switch {
				case len(s) > maxText:
					return nil, errLongText
				case s == "" || separator == "":
					return []Value{strings.Fields(s)}, nil
				}
				return []Value{strings.Split(s, separator)}, nil
			},
		},
		test("text.starts", "Whether a string starts with another.", `("auto-1", "auto-")`, strings.HasPrefix),
		test("text.ends", "Whether a string ends with another.", `("pve-ssl.pem", ".pem")`, strings.HasSuffix),
		test("text.contains", "Whether a string contains another.", `("local-lvm:32", "-lvm")`, strings.Contains),
		{
			Name: "text.size", Doc: "Formats a number of bytes in binary units.", Params: []Param{{Name: "bytes", Type: typeNumber, Doc: "the size"}},
			Returns: []Param{{Name: "size", Type: typeText, Doc: "the size with at most one decimal"}}, Example: `assert(text.size(1536) == "1.5 KiB")`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				n, units := args[0].(float64), []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
				for math.Abs(n) >= 1024 && len(units) > 1 {
					n, units = n/1024, units[1:]
				}
				return []Value{fmt.Sprintf("%s %s", formatNumber(math.Round(n*10)/10), units[0])}, nil
			},
		},
	}
}

var errLongText = errors.New("the text is longer than " + size(maxText))
