package firewall

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// standIns give the script a clock that only sleep advances. The daemon ends a round every 10 s unless it is stuck.
const standIns = `
now=1000
date() { echo $now; }
sleep() { now=$((now + $1)); }
stat() { if [ -n "$stuck" ]; then echo 990; else echo $((now / 10 * 10)); fi; }
journalctl() { echo "starting server"; [ $now -lt ${from:-0} ] || echo "$log"; }
systemctl() { [ -z "$dead" ]; }
nft() { [ "$5" = "$chain" ] && [ $now -ge ${from:-0} ]; }
`

func TestScenarioTheWaitForLoadedRules(t *testing.T) {
	programs := t.TempDir()
	pending := "#!/bin/sh\necho 'Status: enabled/running (pending changes)'\n"
	require.NoError(t, os.WriteFile(filepath.Join(programs, "pve-firewall"), []byte(pending), 0o700))
	for _, c := range []struct{ script, failure string }{
		{"load", ""},
		{"stuck=1; load", "no result within 40 s"},
		{"from=1011 log='status update error: unable to apply firewall changes'; load", "unable to apply"},
		{"chain=guest-100-in; await_nftables 100 true", ""},
		{"from=1015 chain=guest-100-in; await_nftables 100 true", ""},
		{"await_nftables 100 false", ""}, // without an enabled guest there is no table
		{"chain=guest-100-in; await_nftables 100 false", "no result"},
		{"chain=guest-101-in; await_nftables 100 true", "no result"},
		{"dead=1 chain=guest-100-in; await_nftables 100 true", "no result"},
		{"log='error updating firewall rules: bad port' chain=guest-100-in; await_nftables 100 true", "bad port"},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", daemonScript+standIns+c.script)
		cmd.Env = []string{"PATH=" + programs + ":/usr/bin:/bin"}
		out, err := cmd.CombinedOutput()
		require.Equal(t, c.failure == "", err == nil, "%s: %s", c.script, out)
		require.Contains(t, string(out), c.failure, c.script)
	}
}
