package cli

import (
	"io"
	"os"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/runbooks"
)

// tell shows problems found in files. It returns an error if one of them is an error.
func (a *app) tell(problems diag.List) error { return controller.Check(&view{app: a}, problems) }

// writeProblems writes them with excerpts on standard error, or as JSON on standard output.
func (a *app) writeProblems(problems diag.List) error {
	files := map[string]bool{}
	for _, p := range problems {
		if at := p.Subject; at != nil && !files[at.Filename] { // an excerpt may be one line of a key
			files[at.Filename] = true
			a.secrets.Recognize(string(a.source(at.Filename)))
		}
		p.Summary, p.Detail = a.secrets.Redact(p.Summary), a.secrets.Redact(p.Detail)
	}
	if !a.global.json {
		return output.Masked(a.Err, &a.secrets, a.lookOn(a.ErrTerminal), func(w io.Writer, l report.Look) error {
			if a.global.verbose == 0 {
				return report.MergedDiagnostics(w, problems, a.source, l)
			}
			return report.Diagnostics(w, problems, a.source, l)
		})
	}
	for _, o := range report.DiagnosticObjects(problems) {
		if err := report.WriteObject(a.Out, o); err != nil {
			return err
		}
	}
	return nil
}

// maxExcerptSource is the size of the largest file that the loader parses: a template.
const maxExcerptSource = 4 << 20

// source reads a file for the excerpt of a problem, in the form that its place counts in. A pipe or a device has no
// excerpt: a second read would wait for a writer, or never end.
func (a *app) source(file string) []byte {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	text, err := input.ReadFile(file, maxExcerptSource)
	if err != nil {
		return nil
	}
	return runbooks.Normalize(text)
}
