package function_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/stretchr/testify/require"
)

func TestAwaitReportWaitsForAWholeRoundOfTheNewDaemon(t *testing.T) {
	// The installation ended at the time 1000.
	for start, end := range map[string]string{"1000": "1017", "1002": "1019", "1003": "1015"} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"clock": start,
			"stat":  "#!/bin/sh\necho 1000",
			"date":  "#!/bin/sh\ncat clock",
			"sleep": "#!/bin/sh\nnow=$(cat clock)\nprintf %d $((now + $1)) >clock",
		} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700))
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "PATH=$PWD:$PATH; "+function.AwaitReport.Command+"; cat clock")
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		require.NoError(t, err)
		require.Equal(t, end, string(out))
	}
}
