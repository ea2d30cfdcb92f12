package budget

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// arguments are those of a call. One that is missing, unknown or of the wrong type reads as empty: the function reports it.
type arguments []cty.Value

func (a arguments) known(i int) (cty.Value, bool) {
	if i < 0 || i >= len(a) {
		return cty.NilVal, false
	}
	v, _ := a[i].Unmark()
	return v, v.IsKnown() && !v.IsNull()
}

func (a arguments) text(i int) string {
	if v, ok := a.known(i); ok {
		if s, err := convert.Convert(v, cty.String); err == nil {
			return s.AsString()
		}
	}
	return ""
}

func (a arguments) list(i int) []cty.Value {
	if v, ok := a.known(i); ok && (v.Type().IsTupleType() || v.Type().IsListType() || v.Type().IsSetType()) {
		return v.AsValueSlice()
	}
	return nil
}

func (a arguments) bytes(i int, limit int64) float64 {
	if v, ok := a.known(i); ok {
		return float64(sizeOf(v, limit).bytes)
	}
	return 0
}

// estimate predicts the result of the functions that can return many times more than they are given. The results of all others
// are only measured afterwards. It calculates in floating point, which does not overflow.
func estimate(function string, a arguments, limit int64) size {
	var bytes float64
	depth := 0
	switch function {
	case "format", "formatlist":
		bytes = formatSize(a, function == "formatlist", limit)
	case "indent":
		bytes = number(a.text(0)) * (1 + count(a.text(1), "\n"))
	case "join":
		for i := 1; i < len(a); i++ {
			bytes += float64(len(a.text(0))) * float64(len(a.list(i)))
		}
	case "split":
		bytes = count(a.text(1), a.text(0)) * elementSize
	case "replace":
		bytes = replaceSize(a.text(0), a.text(1), a.text(2), limit)
	case "regexall":
		each := (1 + count(a.text(0), "(")) * elementSize
		if bytes = each * float64(len(a.text(1))); bytes > float64(limit/4) {
			n, _ := matches(a.text(0), a.text(1))
			bytes = each * n
		}
	case "setproduct":
		bytes = elementSize * float64(1+len(a))
		for i := range a {
			bytes = min(bytes*float64(len(a.list(i))), float64(limit+1))
		}
	case "csvdecode":
		header, rows, _ := strings.Cut(a.text(0), "\n")
		bytes = (2 + count(header, ",") + count(header, ";") + count(header, "\t")) * count(rows, "\n") * elementSize
	case "jsondecode":
		bytes, depth = jsonSize(a.text(0))
	case "yamldecode": // the decoder bounds aliases and depth, after it has built a node for each element
		for _, separator := range []string{",", "\n", "[", "{"} {
			bytes += count(a.text(0), separator) * elementSize
		}
	}
	return size{bytes: int64(min(bytes, float64(limit+1))), depth: depth}
}

func count(text, part string) float64 { return float64(strings.Count(text, part)) }

func number(text string) float64 {
	if n, _ := strconv.ParseFloat(text, 64); n > 0 { // infinite when out of range
		return n
	}
	return 0
}

// formatVerb captures the width, precision, argument number and letter of a verb.
var formatVerb = lazy.Compile(`%[-+# 0]*(\d*)(?:\.(\d*))?(?:\[(\d+)\])?([a-zA-Z%])`)

func formatSize(a arguments, lists bool, limit int64) float64 {
	format, rows := a.text(0), 1.0
	for i := 1; lists && i < len(a); i++ {
		rows = max(rows, float64(len(a.list(i))))
	}
	bytes := rows * float64(len(format))
	for next := 1; bytes <= float64(limit); {
		verb := formatVerb.FindStringSubmatch(format)
		if verb == nil {
			break
		}
		_, format, _ = strings.Cut(format, verb[0])
		if verb[4] == "%" {
			continue
		}
		if i, err := strconv.Atoi(verb[3]); err == nil {
			next = i
		}
		value := a.bytes(next, limit)
		items := a.list(next)
		if v, ok := a.known(next); ok && items == nil {
			value, items = value*rows, []cty.Value{v}
		}
		if !strings.Contains("sqvt", verb[4]) && slices.ContainsFunc(items, convertsToHugeNumber) {
			return float64(limit + 1)
		}
		bytes += value + rows*(number(verb[1])+number(verb[2]))
		next++
	}
	return bytes
}

func convertsToHugeNumber(v cty.Value) bool {
	n, err := convert.Convert(v, cty.Number)
	return err == nil && sizeOf(n, elementSize).hugeNumber
}

func replaceSize(text, search, replacement string, limit int64) float64 {
	each := float64(len(replacement))
	literal := count(text, search) * each
	if len(search) < 2 || search[0] != '/' || search[len(search)-1] != '/' || float64(len(text))*each < float64(limit/4) {
		return literal
	}
	n, bytes := matches(search[1:len(search)-1], text)
	return max(literal, n*each+bytes*count(replacement, "$"))
}

// matches counts the matches of a regular expression and their bytes, without collecting them.
func matches(pattern, text string) (n, bytes float64) {
	if re, err := regexp.Compile(pattern); err == nil {
		re.ReplaceAllStringFunc(text, func(match string) string {
			n, bytes = n+1, bytes+float64(len(match))
			return ""
		})
	}
	return n, bytes
}

func jsonSize(text string) (bytes float64, deepest int) {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
			bytes, deepest = bytes+elementSize, max(deepest, depth)
		case c == ']' || c == '}':
			depth--
		case c == ',':
			bytes += elementSize
		}
	}
	return bytes, deepest
}
