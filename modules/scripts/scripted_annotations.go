package scripts

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/schema"
)

// Annotations are the types of what the file of a module declares and returns, as the Lua language server reads them.
func Annotations() string {
	var b strings.Builder
	annotate(&b, "module", declarations)
	annotate(&b, "change", changeTables)
	return b.String()
}

// annotated are the types that the declaration does not tell.
var annotated = map[string]string{
	"change.host":   "host|string",
	"module.plan":   "fun(host: host|host[], args: table, earlier: table[]): change|change[]|false|nil",
	"module.apply":  "fun(host: host|host[], args: table, change: change)",
	"module.verify": "fun(host: host|host[], args: table, change: change): any, string?",
	"module.read":   "fun(host: host|host[], args: table): table",
}

// annotate writes a table as a class, after those of the tables in it.
func annotate(b *strings.Builder, class string, body *schema.Body) {
	var fields strings.Builder
	for _, f := range body.Fields() {
		optional := "?"
		if f.Required {
			optional = ""
		}
		kind, inner := "any", class+"."+f.Name
		switch f.Type {
		case "string", "number":
			kind = f.Type
		case "duration":
			kind = "string"
		case "bool":
			kind = "boolean"
		case "list of string":
			kind = "string[]"
		case "object":
			kind = inner
		case "map of object":
			kind = "table<string, " + inner + ">"
		}
		if len(f.OneOf) > 0 {
			kind = `"` + strings.Join(f.OneOf, `"|"`) + `"`
		}
		if known, ok := annotated[inner]; ok {
			kind = known
		}
		if f.Body != nil {
			annotate(b, inner, f.Body)
		}
		fmt.Fprintf(&fields, "---@field %s%s %s %s\n", f.Name, optional, kind, f.Doc)
	}
	fmt.Fprintf(b, "\n---@class %s\n%s", class, fields.String())
}
