package output

import (
	"io"
	"strings"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// unlimited is a width at which nothing is wrapped or cut.
const unlimited = 1 << 24

// Masked writes a report of values that are not redacted yet. Wrapping, cutting and colours could split a secret,
// so a report that holds one is written without them.
func Masked(out io.Writer, secrets *secret.Redactor, look report.Look, render func(io.Writer, report.Look) error) error {
	var text strings.Builder
	if !secrets.Empty() {
		look.Mask = secrets.Redact
		bare := look
		if bare.Color = false; look.Width > 0 {
			bare.Width = unlimited
		}
		if err := render(&text, bare); err != nil {
			return err
		}
		if masked := secrets.Redact(text.String()); masked != text.String() {
			_, err := io.WriteString(out, masked)
			return err
		}
		text.Reset()
	}
	if err := render(&text, look); err != nil {
		return err
	}
	_, err := io.WriteString(out, secrets.Redact(text.String()))
	return err
}
