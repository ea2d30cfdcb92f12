package runbooks

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// An invalid argument of a built-in runbook is noticed only inside that runbook, in the task to which it is passed. The
// user has never seen that file. This file makes such diagnostics point to the argument that the user wrote.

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
			if name, argument, ok := call.argumentIn(attr.Expr); ok {
				at = argument.at
				if argument.from == "--arg" {
					d.Extra = aboutArgument(name)
					name = "--arg " + name
				}
				detail = withArgumentName(detail, attr.Name, name)
			}
		}
		if !l.isBuiltIn(d.Subject.Filename) {
			continue
		}
		d.Detail = detail
		d.Subject = &at
		d.Context = nil
		if at == (hcl.Range{}) {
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
		if argument, ok := c.values[name]; ok && t.RootName() == "arg" {
			return name, argument, true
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

// aboutArgument is stored in a diagnostic's Extra field. It names the --arg whose value or absence caused the problem.
type aboutArgument string

func tagWithArgument(argument string, diags diag.List) diag.List {
	for _, d := range diags {
		d.Extra = aboutArgument(argument)
	}
	return diags
}

// ArgumentAtFault names the argument of Options.Runbook that has caused a problem; "" if none is known to have.
func ArgumentAtFault(d *hcl.Diagnostic) string {
	name, _ := d.Extra.(aboutArgument)
	return string(name)
}
