package reportkit_test

import (
	"flag"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/reportkit"
	"github.com/stretchr/testify/assert"
)

var reportFile = flag.String("report", "", "replay this report, and print its problems")

func TestShow(t *testing.T) {
	if *reportFile == "" {
		t.Skip("needs -report FILE")
	}
	report := reportkit.Load(t, *reportFile)
	result := reportkit.Replay(t, report, "")
	t.Logf("pxrun %s found: %v", report.Version, report.Problems)
	for _, name := range result.Problems.Names() {
		t.Logf("%s: %s", name, result.Problems[name])
	}
	t.Logf("reads that the report lacks: %q", result.Missing)
}

// A row names only the problems that its report is about, so that a new check does not break it.
func TestStoredReports(t *testing.T) {
	for _, row := range []struct {
		file            string
		present, absent []string
	}{
		{"unknown-apt-summary.json", []string{"read:pve1:apt-get+essential"}, []string{"read:pve1:dpkg-query+essential"}},
	} {
		t.Run(row.file, func(t *testing.T) {
			result := reportkit.Replay(t, reportkit.Load(t, "testdata/"+row.file), "")
			assert.Subset(t, result.Problems.Names(), row.present, "the report lacks %q", result.Missing)
			for _, name := range row.absent {
				assert.NotContains(t, result.Problems, name)
			}
		})
	}
}

func TestAReportOutlivesEditsOfItsCommands(t *testing.T) {
	report := reportkit.Load(t, "testdata/unknown-apt-summary.json")
	want := reportkit.Replay(t, report, "").Problems.Names()
	for i := range report.Reads {
		report.Reads[i].Command += " --older"
	}
	assert.Equal(t, want, reportkit.Replay(t, report, "").Problems.Names())
}
