package runbooks

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// People who come from YAML, Jinja or the shell make typical mistakes in HCL, such as `name: value` or {{ item }}. The
// parser's messages do not help with those. This file recognizes the mistakes in the source line, and says what to
// write.
//
// It also explains names that begin with a digit. HCL reads host.01-pve as host[1] minus pve, and cannot parse host.2node.

var (
	// content = <<EOT, followed by a space
	heredocSpace = lazy.Compile(`(<<-?\w+)[ \t]+$`)
	// content = <<'EOT'
	heredocShell = lazy.Compile(`=\s*(<<-?)[ '"]+(\w+)['"]?\s*$`)
	// name: value
	yamlPair = lazy.Compile(`^\s*(\w+):(\s|$)`)
	// name = ${var.name}
	bareInterpolation = lazy.Compile(`^[^"]*\$\{?((?:var|local|arg|secret|self|each|task|host|group|cluster)\.[\w.]+)`)
	// name = {{ name }}
	bareJinja = lazy.Compile(`^[^"]*\{\{\s*(\w+)`)
	// task "user" "${each.key}" {, or task "user" each.key {
	computedLabel = lazy.Compile(`^\s*(\w+)\s+(?:"[^"]*"\s+)?(?:"[^"]*\$\{|\w+\.\w+.*\{)`)
)

// explainHabit returns a better message for the first of the parser's errors in src, or nil if it has none. It ignores
// the further errors, which mostly follow from the first.
func explainHabit(diags diag.List, src []byte) diag.List {
	if len(diags) == 0 {
		return nil
	}
	first := diag.Sort(diags)[0]
	if first.Subject == nil || first.Subject.Start.Byte > len(src) {
		return nil
	}
	at := *first.Subject
	lineStart := bytes.LastIndexByte(src[:at.Start.Byte], '\n') + 1
	line, _, _ := bytes.Cut(src[lineStart:], []byte("\n"))
	if hint := digitNameHint(src, at); hint != "" {
		return diag.Error("Name begins with a digit", hint, at)
	}
	if m := computedLabel.FindSubmatch(line); m != nil && labelErrors[first.Summary] {
		return diag.Error("Expression in a label", labelHint(string(m[1])), at)
	}
	if m := heredocSpace.FindSubmatch(line); m != nil {
		return diag.Error("Space after heredoc marker", fmt.Sprintf("The line must end right after %s. Remove the trailing space.", m[1]), at)
	}
	if m := heredocShell.FindSubmatch(line); m != nil {
		return diag.Error("Invalid heredoc marker", fmt.Sprintf("Write %s%s, without spaces or quotes. Inside a heredoc, write $${ for a literal ${.", m[1], m[2]), at)
	}
	if m := yamlPair.FindSubmatch(line); m != nil && first.Summary == diag.DefinitionRequired {
		return diag.Error("YAML syntax", "pxrun reads HCL, not YAML: an argument is name = value, with strings in quotes."+keywordEquivalents.hint(string(m[1])), at)
	}
	if m := bareInterpolation.FindSubmatch(line); m != nil && bytes.HasPrefix(src[at.Start.Byte:], []byte("$")) {
		return diag.Error("Interpolation outside a string", fmt.Sprintf(`Write %s alone, or "${%s}" in quotes.`, m[1], m[1]), at)
	}
	if m := bareJinja.FindSubmatch(line); m != nil {
		return diag.Error("Jinja syntax", fmt.Sprintf(`pxrun does not expand {{ … }}. Write var.%s alone, or "${var.%s}" in quotes.`, m[1], m[1]), at)
	}
	return explainPasted(diags, src, at.Start.Line)
}

// explainPasted looks for a character from a web page or word processor, such as a curly quote or a no-break space, that
// has caused one of the syntax errors of a line.
func explainPasted(diags diag.List, src []byte, line int) diag.List {
	for _, d := range diag.Sort(diags) {
		if d.Subject == nil || d.Subject.Start.Line != line || d.Subject.Start.Byte > len(src) {
			continue
		}
		r, _ := utf8.DecodeRune(src[d.Subject.Start.Byte:])
		pasted, found := input.LookUpPasted(r)
		if d.Summary == diag.MultiLineString || d.Summary == diag.UnterminatedTemplate {
			// The string may end in a curly quote. The error is then at the end of the line, so search the string's text.
			before := src[:d.Subject.Start.Byte]
			pasted, found = input.FindPastedQuote(before[bytes.LastIndexAny(before, "\"\n")+1:])
		}
		switch {
		case found && pasted.Invisible():
			return diag.Error("Invisible character", pasted.Explain(), *d.Subject)
		case found:
			return diag.Error("Typographic character", pasted.Explain(), *d.Subject)
		}
	}
	return nil
}

// labelErrors are the parser's summaries for a label with an interpolation, and for one that is a reference.
var labelErrors = map[string]bool{"Invalid string literal": true, "Invalid block definition": true}

// labelHint says what to write for a block whose label is an expression.
func labelHint(block string) string {
	if block == "task" {
		return "The labels of a task must be constant. With for_each, each item is identified by its key. " +
			"Set the name of the created object in an argument, such as name = each.key."
	}
	return fmt.Sprintf("A label must be a constant string. To compute the label of a block inside a task, write dynamic %q { … } with "+
		`for_each = [ … ], labels = ["…${%[1]s.value}"] and the arguments in content { … }.`, block)
}

// Such a reference has one of two forms. Each pattern has two groups: the text before the dot, and the name after it.
const (
	// A name such as 2node or 01-pve is a mistake at any depth of a reference.
	digitsAndLettersReference = `\b((?:var|local|arg|secret|self|each|task|host|group|cluster)` + // the root
		`(?:\.[A-Za-z_][\w-]*|\[[^\]]*\])*)` + // any number of valid steps: .name or [key]
		`\.(\d+[A-Za-z_-][\w-]*)`
	// A name such as 101 or 10.0.0.1 is a mistake only where a name is expected. In var.ports.0, it is a valid index.
	onlyDigitsReference = `\b(task|host|group|cluster(?:\.[A-Za-z_][\w-]*)?)` +
		`\.(\d+(?:\.\d+)*)`
)

var digitName = lazy.Compile(digitsAndLettersReference + "|" + onlyDigitsReference)

// explainDigitNames adds the hint to the errors in files that HCL could parse. For syntax errors, explainHabit does that.
func (s *sources) explainDigitNames(diags hcl.Diagnostics) {
	for _, d := range diags {
		if d.Severity != hcl.DiagError || d.Subject == nil {
			continue
		}
		file, hasSyntaxErrors := s.files[d.Subject.Filename], s.broken[d.Subject.Filename]
		if file == nil || hasSyntaxErrors {
			continue
		}
		if hint := digitNameHint(file.Bytes, *d.Subject); hint != "" && !strings.Contains(d.Detail, hint) {
			d.Detail += " " + hint
		}
	}
}

// digitNameHint returns the hint if the range of an error overlaps such a reference, and otherwise "".
func digitNameHint(src []byte, errorAt hcl.Range) string {
	if errorAt.Start.Byte > len(src) {
		return ""
	}
	lineStart := bytes.LastIndexByte(src[:errorAt.Start.Byte], '\n') + 1
	line, _, _ := bytes.Cut(src[lineStart:], []byte("\n"))
	for _, match := range digitName.Compiled().FindAllSubmatchIndex(line, -1) {
		start, end := lineStart+match[0], lineStart+match[1]
		if errorAt.Start.Byte < end && errorAt.End.Byte > start {
			return fmt.Sprintf("A name that begins with a digit cannot follow a dot. Write %s.", bracketDigitName(line, match))
		}
	}
	return ""
}

// bracketDigitName rewrites a match of digitName: host.2node becomes host["2node"].
func bracketDigitName(line []byte, match []int) []byte {
	// The first form fills groups 1 and 2, and the second form groups 3 and 4. The other two are empty.
	const beforeDot, name = "$1$3", "$2$4"
	return digitName.Compiled().Expand(nil, []byte(beforeDot+`["`+name+`"]`), line, match)
}
