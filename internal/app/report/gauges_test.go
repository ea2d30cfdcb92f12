package report_test

import (
	"math"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/require"
)

func TestGaugesAreInTheTextFormatOfPrometheus(t *testing.T) {
	g := report.NewGauges()
	g.Add("size", "A \"size\" in C:\\\nor not.", 17179869184, "path", "a\\b\n\"ü\"", "node", "pve1")
	g.AddBool("up", "Up.", true)
	g.Add("size", "", 0.00025, "path", "")
	g.Add("age", "Age.", math.Inf(1))
	var out strings.Builder
	require.NoError(t, g.Write(&out))
	require.Equal(t, `# HELP pxrun_age Age.
# TYPE pxrun_age gauge
pxrun_age +Inf
# HELP pxrun_size A "size" in C:\\\nor not.
# TYPE pxrun_size gauge
pxrun_size{path="a\\b\n\"ü\"",node="pve1"} 1.7179869184e+10
pxrun_size{path=""} 0.00025
# HELP pxrun_up Up.
# TYPE pxrun_up gauge
pxrun_up 1
`, out.String())
}
