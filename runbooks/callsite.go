package runbooks

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// Suppose that a user passes wait = "soon" to a built-in runbook, which contains `timeout = arg.wait`. The invalid duration is
// noticed only in that line, in a file that the user has never seen. This file makes the diagnostic point to the user's own
// line, and speak of "wait" instead of "timeout".

// builtInFolder is where built-in runbooks appear to be in diagnostics.
const builtInFolder = "built-in/"

// callSite has the arguments and the source range of a runbook call. The range is zero for the command line.
type callSite struct {
	values map[string]given
	at     hcl.Range
}

// relocateDiagnostics adjusts l.diags[first:], the diagnostics from building the runbook of a call.
func (l *loader) relocateDiagnostics(first int, call callSite) {
	for _, d := range l.diags[first:] {
		if d.Subject == nil || l.src.files[d.Subject.Filename] == nil {
			continue
		}
		cause := call.traceDiagnostic(d, l.src.files[d.Subject.Filename])
		if cause.flagArgument != "" {
			d.Extra = cause.flagArgument
		}
		if l.isBuiltIn(d.Subject.Filename) {
			cause.moveHere(d)
		}
	}
}

func (l *loader) isBuiltIn(file string) bool {
	name, ok := strings.CutPrefix(file, builtInFolder)
	return ok && l.stock[strings.TrimSuffix(name, ".hcl")] != nil
}

// causeInCall describes a diagnostic from the caller's point of view.
type causeInCall struct {
	at           hcl.Range
	detail       string
	flagArgument aboutArgument // It is set only if the faulty value comes from --arg.
}

// traceDiagnostic blames the argument that the faulty attribute in file uses. If there is none, it blames the whole call.
func (c callSite) traceDiagnostic(d *hcl.Diagnostic, file *hcl.File) causeInCall {
	wholeCall := causeInCall{at: c.at, detail: d.Detail}
	attr := file.AttributeAtPos(d.Subject.Start)
	if attr == nil {
		return wholeCall
	}
	name, argument, found := c.argumentIn(attr.Expr)
	if !found {
		return wholeCall
	}
	cause := causeInCall{at: argument.at}
	if argument.from == "--arg" {
		cause.flagArgument = aboutArgument(name)
		name = "--arg " + name
	}
	cause.detail = withArgumentName(d.Detail, attr.Name, name)
	return cause
}

// argumentIn finds the first arg.NAME in an expression for which the call gives a value.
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

func (c causeInCall) moveHere(d *hcl.Diagnostic) {
	d.Detail = c.detail
	d.Subject = &c.at
	d.Context = nil
	if isCommandLine := c.at == (hcl.Range{}); isCommandLine {
		d.Subject = nil
	}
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
