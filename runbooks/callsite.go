package runbooks

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// builtInFolder is where built-in runbooks appear to be in diagnostics.
const builtInFolder = "built-in/"

// callSite has the arguments and the source range of a runbook call. The range is zero for the command line.
type callSite struct {
	values map[string]given
	at     hcl.Range
}

// relocateDiagnostics adjusts l.diags[first:]. A diagnostic in a built-in file, which the user cannot edit, is moved to
// the argument that caused it, or else to the call. In any file, a diagnostic caused by --arg is tagged with the
// argument's name.
func (l *loader) relocateDiagnostics(first int, call callSite) {
	for _, d := range l.diags[first:] {
		if d.Subject == nil || l.src.files[d.Subject.Filename] == nil {
			continue
		}
		at, detail := call.at, d.Detail
		if attr := l.src.files[d.Subject.Filename].AttributeAtPos(d.Subject.Start); attr != nil {
			if name, g, ok := call.argumentIn(attr.Expr); ok {
				if at = g.at; g.from == "--arg" {
					d.Extra, name = aboutArgument(name), "--arg "+name
				}
				detail = withArgumentName(detail, attr.Name, name)
			}
		}
		if !l.isBuiltIn(d.Subject.Filename) {
			continue
		}
		d.Detail = detail
		if d.Subject, d.Context = &at, nil; at == (hcl.Range{}) {
			d.Subject = nil
		}
	}
}

func (l *loader) isBuiltIn(file string) bool {
	name, ok := strings.CutPrefix(file, builtInFolder)
	return ok && l.stock[strings.TrimSuffix(name, ".hcl")] != nil
}

// argumentIn finds an argument of the call that an expression uses.
func (c callSite) argumentIn(expr hcl.Expression) (string, given, bool) {
	for _, t := range expr.Variables() {
		name, _ := step(t, 1)
		if g, ok := c.values[name]; ok && t.RootName() == "arg" {
			return name, g, true
		}
	}
	return "", given{}, false
}

// withArgumentName makes a message start with the name that the user wrote, in place of the inner one.
func withArgumentName(detail, inner, outer string) string {
	if rest, ok := strings.CutPrefix(detail, inner); ok && strings.IndexAny(rest, " :[.") == 0 {
		return outer + rest
	}
	return outer + ": " + detail
}
