package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The unit pxrun-resume-RUN.service has this command line, and may meet a newer pxrun after the boot.
func TestStoredUnitCommand(t *testing.T) {
	const run = "01JD8X3V5E7QK2M9T4B6N0PRWZ"
	s, _, errs := quietStreams(t)
	Main([]string{"resume", run, "--after-boot", "--state-dir", t.TempDir()}, s)
	require.Contains(t, errs.String(), `there is no run "`+run+`"`)
}
