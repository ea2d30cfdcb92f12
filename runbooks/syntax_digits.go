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

// digitName matches such a reference, and captures the part before the dot and the name. The first alternative is for
// names like 2node. The second is for names of only digits, where they cannot be an index as in var.ports.0.
var digitName = lazy.Compile(`\b((?:var|local|arg|secret|self|each|task|host|group|cluster)(?:\.[A-Za-z_][\w-]*|\[[^\]]*\])*)\.(\d+[A-Za-z_-][\w-]*)` +
	`|\b(task|host|group|cluster(?:\.[A-Za-z_][\w-]*)?)\.(\d+(?:\.\d+)*)`)

// digitNameHint returns the hint if the error at the given range overlaps such a reference, and otherwise "".
func digitNameHint(src []byte, at hcl.Range) string {
	if at.Start.Byte > len(src) {
		return ""
	}
	lineStart := bytes.LastIndexByte(src[:at.Start.Byte], '\n') + 1
	line, _, _ := bytes.Cut(src[lineStart:], []byte("\n"))
	for _, match := range digitName.Compiled().FindAllSubmatchIndex(line, -1) {
		if at.Start.Byte < lineStart+match[1] && at.End.Byte > lineStart+match[0] {
			return fmt.Sprintf("A name that begins with a digit cannot follow a dot. Write %s.", digitName.Compiled().Expand(nil, []byte(`$1$3["$2$4"]`), line, match))
		}
	}
	return ""
}

// explainDigitNames adds that hint to the errors of references that could be parsed.
func (s *sources) explainDigitNames(diags hcl.Diagnostics) {
	for _, d := range diags {
		if d.Severity != hcl.DiagError || d.Subject == nil || s.files[d.Subject.Filename] == nil || s.broken[d.Subject.Filename] {
			continue
		}
		if hint := digitNameHint(s.files[d.Subject.Filename].Bytes, *d.Subject); hint != "" && !strings.Contains(d.Detail, hint) {
			d.Detail += " " + hint
		}
	}
}
