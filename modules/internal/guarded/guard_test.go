package guarded

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// This takes the real timeout. A SIGALRM tells it that the time is over.
func TestATimeLimitOfTheGuardLeavesNoLock(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs timeout and flock")
	}
	// Until timeout sleeps it may not know its child, and would only exit.
	const stubborn = `until grep -q ') S ' /proc/$PPID/stat; do :; done
		flock lock sh -c "trap '' TERM; kill -ALRM $PPID; exec sleep 120" >/dev/null & wait`
	for _, call := range []string{"rescue", "hook 60 restore", "differences", "bounded 60 stubborn"} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"guard":    strings.Replace(guardScript, "dir=$root/$id", "dir=.", 1),
			"settings": "stubborn() { " + stubborn + "; }",
			"rescue":   stubborn, "restore": stubborn, "snapshot": stubborn,
		} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "sh ./guard "+call+"; test -e lock && flock -w 20 lock true")
		cmd.Dir = dir
		require.NoError(t, cmd.Run(), call)
	}
}
