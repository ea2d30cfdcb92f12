package network

import (
	"os"
	"os/exec"
	"path/filepath"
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

func TestARevertDoesNotExpectWhatABootDecidesAnew(t *testing.T) {
	dir := t.TempDir()
	const ip = `ip() {
		[ "$3" != link ] || printf '%s\n' "2: nic0: <$flags> mtu 1500 link/ether $mac" "3: nic1: <$flags> mtu 1500 master vmbr0"
	}
`
	run := func(state, command string) string {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", state+"\n"+ip+kernelScript, "sh", command)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, string(out))
		return string(out)
	}
	const changed, port = "flags=BROADCAST mac=b", "nic1 is down instead of up\n"
	run("flags=UP mac=a", "note")
	require.Equal(t, "nic0 is down instead of up\nnic0 has the MAC address b instead of a\n"+port, run(changed, "compare"))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "boot_id"), []byte("an earlier boot"), 0o600))
	require.Equal(t, port, run(changed, "compare"))
}
