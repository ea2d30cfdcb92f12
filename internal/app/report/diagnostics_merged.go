package report

import (
	"fmt"
	"io"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

var quotedValue = lazy.Compile(`"[^"]*"`)

// MergedDiagnostics is Diagnostics, but warnings that differ only in their place and in quoted values are shown once.
func MergedDiagnostics(w io.Writer, list diag.List, source func(file string) []byte, l Look) error {
	var groups []diag.List
	index := map[string]int{}
	for _, d := range diag.Sort(list) {
		if d.Severity == hcl.DiagWarning && d.Subject != nil {
			key := d.Summary + "\n" + quotedValue.ReplaceAllString(d.Detail, "")
			if i, seen := index[key]; seen {
				groups[i] = append(groups[i], d)
				continue
			}
			index[key] = len(groups)
		}
		groups = append(groups, diag.List{d})
	}
	var single diag.List
	for _, group := range groups {
		first := group[0]
		if len(group) == 1 {
			single = append(single, first)
			continue
		}
		text := fmt.Sprintf("%s:%d and %d more (-v shows all): %s: %s",
			first.Subject.Filename, first.Subject.Start.Line, len(group)-1, first.Summary, first.Detail)
		if _, err := fmt.Fprintln(w, l.Warning(text)); err != nil {
			return err
		}
	}
	return Diagnostics(w, single, source, l)
}
