package runbooks

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// digitName matches a reference with a name that begins with a digit. Digits alone further down are an index: var.ports.0.
var digitName = lazy.Compile(`\b((?:var|local|arg|secret|self|each|task|host|group|cluster)(?:\.[A-Za-z_][\w-]*|\[[^\]]*\])*)\.(\d+[A-Za-z_-][\w-]*)` +
	`|\b(task|host|group|cluster(?:\.[A-Za-z_][\w-]*)?)\.(\d+(?:\.\d+)*)`)

// digitNameHint says how to write such a reference, if an error is at one; otherwise it returns "". HCL reads host.01-pve as
// host[1] minus pve, and host.2node not at all.
func digitNameHint(src []byte, at hcl.Range) string {
	if at.Start.Byte > len(src) {
		return ""
	}
	begin := bytes.LastIndexByte(src[:at.Start.Byte], '\n') + 1
	line, _, _ := bytes.Cut(src[begin:], []byte("\n"))
	for _, m := range digitName.Compiled().FindAllSubmatchIndex(line, -1) {
		if at.Start.Byte < begin+m[1] && at.End.Byte > begin+m[0] {
			return fmt.Sprintf("A name that begins with a digit cannot follow a dot. Write %s.", digitName.Compiled().Expand(nil, []byte(`$1$3["$2$4"]`), line, m))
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
