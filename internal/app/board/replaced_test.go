package board

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestABoardThatIsBeingReplacedIsNotEmpty(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "priv"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, ".members"), []byte(`"quorate": 1`), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "priv/pxrun-schedules.json.7"), []byte("the board"), 0o600))
	// The replacement ends during the first pause.
	const pause = "sleep() { mv priv/pxrun-schedules.json.7 priv/pxrun-schedules.json; }\n"
	shell := exec.CommandContext(t.Context(), "sh", "-c", pause+strings.ReplaceAll(boardScript, "/etc/pve", "."), "sh", "cluster")
	shell.Dir = dir
	out, err := shell.Output()
	require.NoError(t, err)
	require.Contains(t, string(out), "the board")
}
