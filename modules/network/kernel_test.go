package network

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheReloadOfARevertWaitsForTheLock(t *testing.T) {
	for ifreload, want := range map[string]string{
		"return 0":                      "exit 0 after 1\n",
		"return 1":                      "exit 1 after 1\n",
		"[ $calls -gt 3 ] || return 89": "exit 0 after 4\n",
		"return 89":                     "exit 89 after 20\n",
	} {
		script := "sleep() { :; }\nifreload() { calls=$((calls + 1)); " + ifreload + "; }\n" +
			kernelScript + `echo "exit $? after $calls"`
		out, err := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", "reload").CombinedOutput()
		require.NoError(t, err)
		require.Equal(t, want, string(out))
	}
}
