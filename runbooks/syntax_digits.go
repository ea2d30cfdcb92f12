package runbooks

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// A host or task may have a name that begins with a digit, but HCL does not allow such a name after a dot. It reads
// host.01-pve as host[1] minus pve, and cannot parse host.2node. This file adds a hint to the confusing errors: write
// host["01-pve"].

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
