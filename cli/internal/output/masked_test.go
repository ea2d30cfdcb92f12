package output

import (
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestANarrowTerminalDoesNotSplitASecret(t *testing.T) {
	const phrase = "CORRECT HORSE BATTERY-STAPLE"
	const line = "some words before " + phrase + " and after"
	var secrets secret.Redactor
	secrets.Add(secret.New(phrase))
	change := module.Change{Host: "a", Summary: line, After: map[string]any{"key": line}}
	plan := &engine.Plan{Tasks: []engine.TaskPlan{{Step: "s", Hosts: []engine.HostPlan{{Host: "a", Changes: []module.Change{change}}}}}}
	place := diag.Range{Start: hcl.Pos{Line: 1, Byte: 28}, End: hcl.Pos{Line: 1, Byte: 33}}
	for width := 24; width < 80; width++ {
		var out strings.Builder
		require.NoError(t, Masked(&out, &secrets, report.Look{Width: width, Color: true}, func(w io.Writer, l report.Look) error {
			return report.Plan(w, plan, l)
		}))
		require.NoError(t, Masked(&out, &secrets, report.Look{Width: width, Color: true}, func(w io.Writer, l report.Look) error {
			return report.Diagnostics(w, diag.Error("Wrong", line, place), func(string) []byte { return []byte(line) }, l)
		}))
		require.NotRegexp(t, "CORR|ORS|BATT|APLE", out.String())
		require.Equal(t, 4, strings.Count(out.String(), secret.Masked))
	}
}
