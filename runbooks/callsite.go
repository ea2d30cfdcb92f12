package runbooks

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// builtInFolder is where built-in runbooks appear to be in diagnostics.
const builtInFolder = "built-in/"

// callSite is a use of a runbook: by a task, or by the command line, which has no place.
type callSite struct {
	values map[string]given
	at     hcl.Range
}

// relocateDiagnostics moves the problems from index first on out of built-in files, to the argument that caused them or else to the call.
// In any file, it notes which --arg has caused them.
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
