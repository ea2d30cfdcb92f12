package lua

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// showWidth is how long a table may be on one line.
const showWidth = 100

// Show writes a value for people, tables as Lua writes them. A text stands as it is, unless it is in a table.
func Show(v Value) string {
	if text, ok := v.(string); ok {
		return text
	}
	return show(v, "")
}

func show(v Value, indent string) string {
	switch v := v.(type) {
	case nil:
		return "nil"
	case string:
		return strconv.Quote(v)
	case float64:
		return formatNumber(v)
	case *Function:
		return "function"
	case secret.String:
		return bullets
	case []Value:
		parts := make([]string, len(v))
		for i, item := range v {
			parts[i] = show(item, indent+"  ")
		}
		return braces(parts, indent)
	case map[string]Value:
		parts := make([]string, 0, len(v))
		for _, name := range keysOf(v) {
			key := name
			if !identifier.MatchString(name) {
				key = "[" + strconv.Quote(name) + "]"
			}
			parts = append(parts, key+" = "+show(v[name], indent+"  "))
		}
		return braces(parts, indent)
	}
	return fmt.Sprint(v) // hosts show their names
}

// braces puts the parts of a table on one line if they fit there.
func braces(parts []string, indent string) string {
	if len(parts) == 0 {
		return "{}"
	}
	line := "{" + strings.Join(parts, ", ") + "}"
	if !strings.Contains(line, "\n") && utf8.RuneCountInString(line)+len(indent) <= showWidth {
		return line
	}
	return "{\n" + indent + "  " + strings.Join(parts, ",\n"+indent+"  ") + "\n" + indent + "}"
}
