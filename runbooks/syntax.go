package runbooks

import (
	"bytes"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
)

// explainSyntax makes the parser's complaints about the commonest slips say what to do, and drops those that only follow:
// one quotation mark too few makes a text of every line after it.
func explainSyntax(diags diag.List, src []byte) diag.List {
	if i := slices.IndexFunc(diags, func(d *hcl.Diagnostic) bool { return d.Summary == diag.InvalidEncoding }); i >= 0 {
		if _, err := input.Content(src); err != nil {
			diags[i].Detail = sentence(err.Error())
		}
		return clean(diags[i : i+1])
	}
	if habit := explainHabit(diags, src); habit != nil {
		return habit
	}
	var better diag.List
	quote := false
	for _, d := range clean(diags) {
		switch d.Summary {
		case diag.MultiLineString, diag.UnterminatedTemplate:
			heredoc := d.Subject != nil && d.Summary == diag.UnterminatedTemplate && !quote && emptyAt(src, *d.Subject)
			if heredoc {
				d.Detail = "A heredoc (<<) ends with its marker on a line of its own. The marker is missing."
				break
			}
			if quote {
				continue
			}
			quote = true
			d.Summary = "Unterminated string"
			d.Detail = "The closing quote is missing on this line. For a string with several lines, use \\n, or put the lines between <<-EOT and EOT (a heredoc)."
		case diag.MissingNewline:
			d.Detail = "Unexpected text follows the argument on the same line. Put strings in quotes, and each argument on a line of its own."
		case diag.DefinitionRequired:
			d.Detail += hintAt(src, d.Subject)
		}
		better = append(better, d)
	}
	return better
}

func emptyAt(src []byte, at hcl.Range) bool { return at.Start.Byte >= len(src) }

// hintAt guesses what a text was meant to be that is no HCL.
func hintAt(src []byte, at *hcl.Range) string {
	if at == nil || at.Start.Byte > len(src) {
		return ""
	}
	switch rest := src[at.Start.Byte:]; {
	case bytes.HasPrefix(rest, []byte("/*")):
		return " This comment is not closed: */ is missing."
	case bytes.HasPrefix(rest, []byte("---")), bytes.HasPrefix(rest, []byte("- ")):
		return " This looks like YAML, but pxrun reads HCL: see docs/reference/language.md."
	case bytes.HasPrefix(rest, []byte("{")) && at.Start.Byte == 0:
		return " This looks like JSON, but pxrun reads HCL: see docs/reference/language.md."
	}
	return ""
}
